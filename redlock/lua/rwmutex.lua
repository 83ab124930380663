-- rwmutex.lua: the rules of a reader-writer lock, on top of core/lua/holderset.lua.
--
-- The mode is 'read' or 'write', and every ID starts with its mode. The set holds either one writer
-- or any number of readers.

local function isReader(holder)
  -- The name may also have a prefix such as RESERVED_FOR.
  return string.find(holder, '^read:') or string.find(holder, '^%a+:read:')
end

local function hasRoomFor(mode)
  for _, holder in ipairs(expiredHolders()) do evict(holder) end

  local anyHolder = redis.call('ZRANGE', holdersKey, '0', '0')[1]
  return not anyHolder or (mode == 'read' and isReader(anyHolder) ~= nil)
end
