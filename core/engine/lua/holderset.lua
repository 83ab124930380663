-- holderset.lua: the rules that all kinds with several holders share. The holders are the members of
-- a sorted set, scored by the time in ms at which they expire. A kind adds hasRoomFor.
--
-- Any number of holders may expire at once, so a script removes only some of them, and ignores the rest.

-- How many expired members a call removes beyond those that it has to. Any number above 0 clears a backlog.
local MAX_MEMBERS_PRUNED = 10

local function timeLeft(holder)
  return tonumber(redis.call('ZSCORE', holdersKey, holder) or 0) - nowMillis()
end

local function holds(holder)
  return timeLeft(holder) > 0
end

local function admit(holder, _, ttl)
  redis.call('ZADD', holdersKey, integer(nowMillis() + ttl), holder)
  keepKey(holdersKey, ttl)
end

local function evict(holder)
  redis.call('ZREM', holdersKey, holder)
end

local function replace(holder, successor, ttl)
  keepKey(holdersKey, ttl)
  redis.call('ZADD', holdersKey, integer(nowMillis() + ttl), successor)
  if successor ~= holder then redis.call('ZREM', holdersKey, holder) end -- a kind may have redefined evict

  -- In the key's last millisecond, the first PEXPIRE may have deleted it. ZADD has then created it without a TTL.
  keepKey(holdersKey, ttl)
end

-- Returns the lowest score of a member that has not expired, formatted for a command. Formatting is costly.
local cachedLiveFrom
local function liveFrom()
  cachedLiveFrom = cachedLiveFrom or integer(nowMillis() + 1)
  return cachedLiveFrom
end

local function nextExpiry()
  local first = redis.call('ZRANGEBYSCORE', holdersKey, liveFrom(), '+inf', 'WITHSCORES', 'LIMIT', '0', '1')
  local holder, expiry = first[1], first[2]
  return expiry and tonumber(expiry) - nowMillis() or -1, holder
end

local function listHolders()
  local live = redis.call('ZRANGEBYSCORE', holdersKey, liveFrom(), '+inf', 'WITHSCORES')
  local holders = {}
  for i = 1, #live, 2 do
    table.insert(holders, {live[i], tonumber(live[i + 1]) - nowMillis(), -1, 1})
  end
  return holders
end

-- Returns up to count of the members that have expired.
local function expiredMembers(count)
  return redis.call('ZRANGEBYSCORE', holdersKey, '-inf', integer(nowMillis()), 'LIMIT', '0', integer(count))
end
