-- acquire.lua: grants the lock if it is available and no waiter is ahead of the caller. Otherwise
-- it queues or refuses the caller.
--
-- Running it twice is harmless: the second run finds the same holder or queue entry, and at most issues
-- new tokens. Running it after the release takes the lock again; release.go cleans that up.
--
-- Replies {OK, token, slot}, {REFUSED}, or
-- {QUEUED, ticket, position, ms until a holder expires, 1 if the caller was already queued}.

local mode, ttl = ARGV[2], ARGV[3]
local stateTTL = ARGV[4]                -- ttl plus the token retention
local tokensWanted = tonumber(ARGV[5])  -- how many consecutive fencing tokens to issue; may be 0
local entry = ARGV[6] or ''             -- the queue entry; empty if the caller does not wait
local proposedToken = tonumber(ARGV[7] or 0) -- the client's clock in microseconds; 0 for none
local ticket = tonumber(ARGV[8] or 0)   -- the caller's ticket; 0 if it has none yet
local guard = ARGV[9]                   -- the restart guard in ms; nil for none

-- A lock with a TTL of fewer ms than this may expire between two polls of the next waiter.
local SHORT_TTL = 1000

local state = redis.call('HMGET', stateKey, 'token', 'guard')
local lastToken, guardInUse = state[1], state[2]

if guardInUse and guardInUse ~= guard then
  return redis.error_reply('GUARDMISMATCH Options.RestartGuard is ' .. (guard or 0) ..
    ' ms, but the lock is in use with ' .. guardInUse .. ' ms; all its clients must use the same value')
end

-- A server that has restarted may have forgotten its locks, so it grants none until they have expired.
if guard then
  local info = redis.pcall('INFO', 'server')
  local uptime = type(info) == 'string' and string.match(info, 'uptime_in_seconds:(%d+)')
  if not uptime then
    return redis.error_reply('NOUPTIME Options.RestartGuard needs the INFO command, which this user cannot run')
  end

  local remaining = guard - (uptime - 1) * 1000 -- the uptime may have been rounded up
  if remaining > 0 then
    return redis.error_reply('GUARDED the server has restarted, and grants no locks for another ' ..
      integer(remaining) .. ' ms')
  end
end

-- Makes id a holder if it is entitled to the lock, and reports whether it is one.
local function takeLock()
  if holds(RESERVED_FOR .. id) then
    replace(RESERVED_FOR .. id, id, ttl)
    if tonumber(ttl) < SHORT_TTL then openQueue().notifyFirst() end -- so that it retries when the TTL ends
  elseif holds(id) then
    replace(id, id, integer(math.max(ttl, timeLeft(id))))
  elseif redis.call('EXISTS', queueKey) == 0 and hasRoomFor(mode) then
    admit(id, mode, ttl)
  else
    return false
  end
  return true
end

if redis.call('EXISTS', holdersKey, queueKey) == 0 then -- a shortcut for a lock that is idle
  admit(id, mode, ttl)
elseif holds(REVOKED_FROM .. id) or holds(RELEASED_BY .. id) then
  -- This ID has had its turn, and the call is a late or repeated one. A shared lock may have room for it, but
  -- admitting it would undo a revocation. It is kept out of the queue too, where it would block other waiters.
  if entry == '' then return {REFUSED} end
  return {QUEUED, ticket, 1, nextExpiry(), 1}
elseif not takeLock() then
  local queue, wasQueued = openQueue(), false
  if entry ~= '' then
    ticket, wasQueued = queue.add(entry, ticket ~= 0 and ticket or nil)
  end
  queue.handOver() -- the previous holder may have expired instead of releasing

  if not takeLock() then
    if entry == '' then return {REFUSED} end
    return {QUEUED, ticket, redis.call('ZRANK', queueKey, id) + 1, nextExpiry(), wasQueued and 1 or 0}
  end
end

-- Tokens follow the clock, so they keep rising after stateKey has expired. When all nodes accept the
-- client's proposal they issue the same token, which saves the client a second round.
local token = 0
if tokensWanted > 0 then
  local proposalIsPlausible = math.abs(proposedToken - now()) < MAX_PROPOSAL_SKEW
  local minToken = proposalIsPlausible and proposedToken or now()
  token = math.max((lastToken or 0) + 1, minToken) + tokensWanted - 1

  -- If id is the only holder that stateKey has seen, release.lua may be able to delete the key.
  local soleHolder = lastToken and '' or id
  redis.call('HSET', stateKey, 'token', integer(token), 'soleHolder', soleHolder)

  -- The key must outlive the moment at which the clock overtakes the token.
  if token > now() then stateTTL = integer(stateTTL + math.ceil((token - now()) / 1000)) end
end
if guard then redis.call('HSET', stateKey, 'guard', guard) end

local slot = onGrant and onGrant(mode, token)

local isFirstToken = token > 0 and not lastToken
if isFirstToken then -- the key has no TTL to compare with
  redis.call('PEXPIRE', stateKey, stateTTL)
else
  keepKey(stateKey, stateTTL)
end
return {OK, token, slot}
