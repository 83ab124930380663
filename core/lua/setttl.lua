-- setttl.lua: sets a holder's TTL, which may make it shorter. It never adds a holder.
--
-- A delayed request for a short TTL must not undo a later request for a long one. So the holder
-- numbers its requests, and stateKey remembers the highest number for each holder.
--
-- Replies OK, REFUSED or REVOKED.

local ttl, stateTTL, version = ARGV[2], ARGV[3], ARGV[4]

local VERSION_OF = 'version:'

if not holds(id) then
  return holds(REVOKED_FROM .. id) and REVOKED or REFUSED
end

local lastVersion = redis.call('HGET', stateKey, VERSION_OF .. id)
if lastVersion and tonumber(lastVersion) >= tonumber(version) then
  -- This may be a retry, whose sender counts the TTL from now.
  replace(id, id, integer(math.max(ttl, timeLeft(id))))
  return OK
end
replace(id, id, ttl)

-- Each new holder removes the versions of those that are gone.
if not lastVersion then
  for _, field in ipairs(redis.call('HKEYS', stateKey)) do
    local holder = string.match(field, '^' .. VERSION_OF .. '(.*)')
    if holder and not holds(holder) then redis.call('HDEL', stateKey, field) end
  end
end
redis.call('HSET', stateKey, VERSION_OF .. id, version)
keepKey(stateKey, stateTTL)

openQueue().notifyFirst()
return OK
