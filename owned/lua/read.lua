-- read.lua: describes the holder of the mutex. It changes nothing.
--
-- Replies {ID, ms left, owner, data, token, version}. The ID is empty if the mutex is free, and may have a prefix such
-- as REVOKED_FROM. The owner is empty if the holder has no record.

local expectedOwner = ARGV[1] -- empty if the caller only wants to know, which it may do on a replica

local holder = redis.call('GET', holdersKey)
if not holder then
  requirePrimary()
  return {'', 0, '', '', 0, 0}
end

local record = redis.call('HMGET', recordKey, 'id', 'owner', 'data', 'token', 'version')
local hasRecord = record[1] and (holder == record[1] or holder == REVOKED_FROM .. record[1])
local owner = hasRecord and record[2] or ''
if expectedOwner ~= '' and expectedOwner ~= owner then requirePrimary() end

if not hasRecord then return {holder, timeLeft(holder), '', '', 0, 0} end
return {holder, timeLeft(holder), owner, record[3], tonumber(record[4]), tonumber(record[5])}
