-- undo.lua: overrides the mutex's evict in release.lua, which an owned lock runs only to undo a failed
-- Acquire. Lock.Release runs remove.lua, which does not include this file.
--
-- Acquire can fail although its commit has run, and its release may be delayed. Meanwhile another call by
-- the same owner may have found the lock and confirmed or renewed it. That caller relies on the lock, so it stays.

local evictHolder = evict

local function evict(holder)
  local record = redis.call('HMGET', recordKey, 'id', 'version')
  if record[1] == id then
    if record[2] ~= '0' then return end -- the version shows that it has been confirmed or renewed
    redis.call('DEL', recordKey)
  end
  evictHolder(holder)
end
