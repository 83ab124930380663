-- setttl.lua: sets a holder's TTL, which may make it shorter. It never adds a holder.
--
-- A delayed request for a short TTL must not undo a later request for a long one. So the holder
-- gives its requests increasing versions, and stateKey remembers the highest one for each holder.
--
-- Replies OK, REFUSED or REVOKED.

local ttl, stateTTL, version = ARGV[2], ARGV[3], ARGV[4]

-- A request that may not shorten the TTL still records its version, so that no delayed request up to
-- that version can shorten it either.
local mayShorten = ARGV[5] ~= '0'

local VERSION_OF = 'version:'

if not holds(id) then
  return holds(REVOKED_FROM .. id) and REVOKED or REFUSED
end

local lastVersion = redis.call('HGET', stateKey, VERSION_OF .. id)
local isNew = not lastVersion or tonumber(lastVersion) < tonumber(version)

-- A request that is not new must not shorten the TTL. It still has to lengthen it, because it may be
-- a retransmission, and then the client counts the TTL from when it sent this copy.
if not (isNew and mayShorten) then ttl = integer(math.max(ttl, timeLeft(id))) end
replace(id, id, ttl)

-- A holder's first request removes the versions of the holders that are gone.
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
