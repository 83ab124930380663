-- semaphore.lua: the rules of a counting semaphore, on top of core/lua/holderset.lua.
--
-- The mode is "<permits>/<limit>": how many permits the caller wants, and how many it believes exist.
--
-- The set has one member per permit, the layout of DistributedLock.Redis. A holder's first permit is
-- its name, and the others are "#2:<name>", "#3:<name>" and so on.

-- A sorted set of the holders, scored by slot. No two holders have the same slot.
local slotsKey = KEYS[#KEYS]

local admitMember, replaceMember, evictMember, listMembers = admit, replace, evict, listHolders

local function parseMode(mode)
  local permits, limit = string.match(mode, '^(%d+)/(%d+)$')
  return tonumber(permits), tonumber(limit)
end

local function permitName(holder, n)
  return n == 1 and holder or '#' .. integer(n) .. ':' .. holder
end

local function countPermits(holder)
  local n = 1
  while redis.call('ZSCORE', holdersKey, permitName(holder, n + 1)) do n = n + 1 end
  return n
end

function admit(holder, mode, ttl)
  for n = 1, parseMode(mode) do admitMember(permitName(holder, n), mode, ttl) end
end

function replace(holder, successor, ttl)
  for n = 1, countPermits(holder) do replaceMember(permitName(holder, n), permitName(successor, n), ttl) end

  local slot = redis.call('ZSCORE', slotsKey, holder)
  if slot and successor ~= holder then
    redis.call('ZADD', slotsKey, slot, successor)
    redis.call('ZREM', slotsKey, holder)
  end
  keepKey(slotsKey, ttl)
end

function evict(holder)
  for n = 1, countPermits(holder) do evictMember(permitName(holder, n)) end
  redis.call('ZREM', slotsKey, holder)
end

local function hasRoomFor(mode)
  for _, member in ipairs(expiredHolders()) do evict(member) end

  local permits, limit = parseMode(mode)
  return redis.call('ZCARD', holdersKey) + permits <= limit
end

function listHolders()
  local holders = {}
  for _, member in ipairs(listMembers()) do
    local name, left = member[1], member[2]
    if not string.find(name, '^#%d+:') then
      table.insert(holders, {name, left, tonumber(redis.call('ZSCORE', slotsKey, name) or -1), countPermits(name)})
    end
  end
  return holders
end

-- Slots are distinct, so the slot at rank r is r unless a lower one is free. That allows a binary search.
local function lowestFreeSlot()
  local low, high = 0, redis.call('ZCARD', slotsKey)
  while low < high do
    local rank = math.floor((low + high) / 2)
    if tonumber(redis.call('ZRANGE', slotsKey, integer(rank), integer(rank), 'WITHSCORES')[2]) == rank then
      low = rank + 1
    else
      high = rank
    end
  end
  return low
end

function onGrant(mode)
  local _, limit = parseMode(mode)
  local slot = tonumber(redis.call('ZSCORE', slotsKey, id) or lowestFreeSlot())

  -- Slots are left behind when holdersKey expires, or when another library removes expired permits.
  if slot >= limit then
    for _, holder in ipairs(redis.call('ZRANGE', slotsKey, '0', '-1')) do
      if not holds(holder) then redis.call('ZREM', slotsKey, holder) end
    end
    slot = tonumber(redis.call('ZSCORE', slotsKey, id) or lowestFreeSlot())
  end

  redis.call('ZADD', slotsKey, integer(slot), id)
  keepKey(slotsKey, timeLeft(id))
  redis.call('HSET', stateKey, 'limit', integer(limit)) -- for operators
  return slot
end
