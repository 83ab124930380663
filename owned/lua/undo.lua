-- undo.lua: changes the rules of a mutex for the release that undoes a failed Acquire.
--
-- Acquire can fail although its commit has run, and its release may be delayed. Meanwhile another call by
-- the same owner may have found the lock and confirmed or renewed it. That caller relies on the lock, so it stays.

local evictHolder = evict

local function evict(holder)
  local record = redis.call('HMGET', recordKey, 'id', 'version')
  if record[1] == id then
    if record[2] ~= '0' then return end
    redis.call('DEL', recordKey)
  end
  evictHolder(holder)
end
