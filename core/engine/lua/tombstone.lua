-- tombstone.lua: keeps a released ID out, for the scripts that release a lock.
--
-- A copy of an acquire call can be delayed until after the release, and would then take the lock for a holder
-- that no longer exists. So acquire.lua refuses the IDs in tombstonesKey, a sorted set that is scored by the time in
-- ms at which each may be forgotten. Nothing else writes to that key, so other holders cannot shorten its life.

-- How many ms a tombstone lasts. It is TCP's maximum segment lifetime (RFC 9293).
local TOMBSTONE_TTL = 120000

-- How many old tombstones one call removes at most. The others do no harm, because a released ID is never used again.
local MAX_TOMBSTONES_PRUNED = 100

local function addTombstone()
  redis.call('ZREM', tombstonesKey, id) -- first, so that a server at maxmemory allows the ZADD; see prelude.lua
  redis.call('ZADD', tombstonesKey, integer(nowMillis() + TOMBSTONE_TTL), id)
  keepKey(tombstonesKey, TOMBSTONE_TTL)

  for _ = 1, MAX_TOMBSTONES_PRUNED do
    local oldest = redis.call('ZRANGE', tombstonesKey, '0', '0', 'WITHSCORES')
    if tonumber(oldest[2]) > nowMillis() then return end
    redis.call('ZREM', tombstonesKey, oldest[1])
  end
end
