-- record.lua: the start of the scripts of an owned lock, after the rules of a mutex.
--
-- The lock is an ordinary mutex. recordKey is a hash that expires with it, and has these fields:
--
--   id       the ID of the acquisition that the record describes
--   owner    chosen by the caller
--   data     chosen by the caller
--   token    the fencing token
--   version  counts the renewals and confirmations on this node

local recordKey = KEYS[#KEYS]

-- Keeps the record for ttl ms, and the last fencing token for stateTTL ms.
local function keepRecord(ttl, stateTTL)
  redis.call('PEXPIRE', recordKey, integer(ttl))
  keepKey(stateKey, stateTTL)
end
