-- remove.lua: releases an owned lock, and hands the mutex to the next waiter. It names an ID rather than an
-- owner, so a delayed call cannot release a later acquisition by the same owner.
--
-- Replies OK, or REFUSED if id does not hold the mutex.

local retention = tonumber(ARGV[2]) -- how many ms to remember the last fencing token

-- Another process may have acquired the lock, so the caller cannot know whether a copy of that call may still arrive.
addTombstone()

if redis.call('HGET', recordKey, 'id') == id then redis.call('DEL', recordKey) end
if not holds(id) and not holds(REVOKED_FROM .. id) then return REFUSED end
evict(id)

local token = redis.call('HGET', stateKey, 'token')
if token then redis.call('PEXPIREAT', stateKey, integer(math.ceil(tonumber(token) / 1000) + retention)) end

openQueue().handOver()
return OK
