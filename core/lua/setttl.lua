-- setttl.lua: sets a holder's TTL, which may make it shorter. It never adds a holder.
--
-- A delayed request for a short TTL must not undo a later request for a long one. So the holder
-- numbers its requests, and stateKey remembers the highest number for each holder.
--
-- Replies OK, REFUSED or REVOKED.

local ttl, stateTTL, version = ARGV[2], ARGV[3], ARGV[4]
local mayShorten = ARGV[5] ~= '0' -- if not, the request only overrules the earlier ones up to its number

local VERSION_OF = 'version:'

if not holds(id) then
  return holds(REVOKED_FROM .. id) and REVOKED or REFUSED
end

local lastVersion = redis.call('HGET', stateKey, VERSION_OF .. id)
local isNew = not lastVersion or tonumber(lastVersion) < tonumber(version)

-- A request that is not new may be a retry, whose sender counts the TTL from now.
if not (isNew and mayShorten) then ttl = integer(math.max(ttl, timeLeft(id))) end
replace(id, id, ttl)

-- Each new holder removes the versions of those that are gone.
if not lastVersion then
  for _, field in ipairs(redis.call('HKEYS', stateKey)) do
    local holder = string.match(field, '^' .. VERSION_OF .. '(.*)')
    if holder and not holds(holder) then redis.call('HDEL', stateKey, field) end
  end
end
if isNew then redis.call('HSET', stateKey, VERSION_OF .. id, version) end
keepKey(stateKey, stateTTL)

openQueue().notifyFirst()
return OK
