-- inspect.lua: lists the holders and waiters of a lock. It changes nothing.
--
-- Replies {now in microseconds, last token, limit, holders, waiters}. Each holder is
-- {name, ms left, slot, permits}, and each waiter is {ID, ms waited}. Unknown numbers are 0.

local holders = listHolders()
if holders.err then return holders end

local queue, waiters = openQueue(), {}
for _, waiterID in ipairs(redis.call('ZRANGE', queueKey, '0', '-1')) do
  local waiter = queue.get(waiterID)
  if waiter then table.insert(waiters, {waiterID, nowMillis() - waiter.since}) end
end

local state = redis.call('HMGET', stateKey, 'token', 'limit')
return {now(), tonumber(state[1] or 0), tonumber(state[2] or 0), holders, waiters}
