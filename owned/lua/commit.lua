-- commit.lua: turns a mutex that id has just acquired into an owned lock. It never acquires the mutex and
-- never shortens its TTL, so it is safe to run twice or late.
--
-- Replies OK, or REFUSED if id does not hold the mutex or its token is out of date.

local ttl, stateTTL, owner, data, token = ARGV[2], ARGV[3], ARGV[4], ARGV[5], ARGV[6]

if not holds(id) then return REFUSED end

local lowestToken = redis.call('HGET', stateKey, 'lowestOwnedToken') or 0 -- see admit.lua
if tonumber(token) < tonumber(lowestToken) then return REFUSED end

if redis.call('HGET', recordKey, 'id') ~= id then
  redis.call('HSET', recordKey, 'id', id, 'owner', owner, 'data', data, 'token', token, 'version', '0')
  ttl = math.max(ttl, timeLeft(id))
else
  ttl = math.max(timeLeft(id), 1) -- the owner may have changed it since the first run
end
replace(id, id, integer(ttl))
keepRecord(ttl, stateTTL)
return OK
