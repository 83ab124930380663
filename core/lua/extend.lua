-- extend.lua: keeps a holder for at least ttl more ms, and makes sure that the node has its fencing
-- token. It never adds a holder and never shortens a TTL, so it is safe to run twice or late.
--
-- While a slot is being migrated, Redis Cluster rejects a call that names a missing key. So the client passes
-- only the keys that exist while the lock is held: never the queue's, and stateKey only if the lock uses it.
--
-- Replies OK, REFUSED or REVOKED.

local ttl = tonumber(ARGV[2])      -- 0 only checks that id is a holder
local stateTTL = tonumber(ARGV[3]) -- ttl plus the token retention
local token = tonumber(ARGV[4])    -- 0 if the holder has none

if not holds(id) then
  return holds(REVOKED_FROM .. id) and REVOKED or REFUSED
end
if ttl == 0 then return OK end

replace(id, id, integer(math.max(ttl, timeLeft(id))))

if stateKey then
  if token > tonumber(redis.call('HGET', stateKey, 'token') or 0) then
    redis.call('HSET', stateKey, 'token', integer(token))
  end

  -- Tokens follow the clock, in microseconds. The key must outlive the moment at which the clock overtakes the token.
  local tokenLeadMillis = math.max(0, math.ceil((token - now()) / 1000))
  keepKey(stateKey, stateTTL + tokenLeadMillis)
end
return OK
