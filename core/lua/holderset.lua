-- holderset.lua: the rules that all kinds with several holders share. The holders are the members of
-- a sorted set, scored by the time in ms at which they expire. A kind adds hasRoomFor.

local function timeLeft(holder)
  return (redis.call('ZSCORE', holdersKey, holder) or 0) - nowMillis()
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
end

local function nextExpiry()
  local expiry = redis.call('ZRANGE', holdersKey, '0', '0', 'WITHSCORES')[2]
  return expiry and expiry - nowMillis() or -1
end

local function listHolders()
  local live = redis.call('ZRANGEBYSCORE', holdersKey, integer(nowMillis() + 1), '+inf', 'WITHSCORES')
  local holders = {}
  for i = 1, #live, 2 do
    table.insert(holders, {live[i], live[i + 1] - nowMillis(), -1, 1})
  end
  return holders
end

local function expiredHolders()
  return redis.call('ZRANGEBYSCORE', holdersKey, '-inf', integer(nowMillis()))
end
