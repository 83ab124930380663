-- read.lua: describes the holder of the mutex. It changes nothing.
--
-- Replies {ID, ms left, owner, data, token, version}. The ID is empty if the mutex is free, and the owner is
-- empty if the holder has no record.

-- A replica may be empty or name an earlier owner, so it must fail with READONLY whatever it has. The field
-- does not exist; requirePrimary would make each read of a held lock a write that is replicated and persisted.
redis.call('HDEL', recordKey, 'none')

local holder = redis.call('GET', holdersKey)
if not holder then return {'', 0, '', '', 0, 0} end

local record = redis.call('HMGET', recordKey, 'id', 'owner', 'data', 'token', 'version')
if not record[1] or (holder ~= record[1] and holder ~= REVOKED_FROM .. record[1]) then
  return {holder, timeLeft(holder), '', '', 0, 0}
end
return {record[1], timeLeft(holder), record[2], record[3], tonumber(record[4]), tonumber(record[5])}
