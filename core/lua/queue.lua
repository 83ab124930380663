-- queue.lua: the waiters of a lock.
--
-- queueKey is a sorted set of their IDs, scored by ticket. A new ticket is one more than the last,
-- as in Lamport's bakery algorithm, so the order does not depend on any clock. Equal tickets are
-- ordered by ID, which is the same on every node.
--
-- waitersKey is a hash from each ID to "<expiry time> <entry>". The entry comes from the client:
--
--   <ms until the entry expires> <claim window in ms> <ms waited so far> <mode> <channel>
--
-- When a script finds room for the first waiter, it reserves the lock for that waiter. The waiter must
-- claim it by running acquire again within its claim window, or the reservation expires.

-- Returns the queue's functions. They are created on demand, because most calls find no waiters.
local function openQueue()
  local queue = {}

  -- Adds id to the queue, or refreshes its entry. Without a ticket, it keeps its position or goes to
  -- the back. Returns its ticket and whether it was already queued.
  function queue.add(entry, ticket)
    -- HDEL must be the first write, so that a server at maxmemory accepts the script; see prelude.lua.
    local wasQueued = redis.call('HDEL', waitersKey, id) == 1
    ticket = ticket or tonumber(redis.call('ZSCORE', queueKey, id) or nil)
    if not ticket then
      local last = redis.call('ZRANGE', queueKey, '-1', '-1', 'WITHSCORES')[2]
      ticket = math.max(tonumber(last or 0), 0) + 1
    end

    local entryTTL = tonumber(string.match(entry, '^%d+'))
    redis.call('ZADD', queueKey, integer(ticket), id)
    redis.call('HSET', waitersKey, id, integer(nowMillis() + entryTTL) .. ' ' .. entry)
    keepKey(queueKey, entryTTL)
    keepKey(waitersKey, entryTTL)
    return ticket, wasQueued
  end

  function queue.remove(waiterID)
    redis.call('ZREM', queueKey, waiterID)
    redis.call('HDEL', waitersKey, waiterID)
  end

  -- Returns the waiter with the given ID, or nil if its entry has expired.
  function queue.get(waiterID)
    local expiresAt, entryTTL, claimWindow, waited, mode, channel = string.match(
      redis.call('HGET', waitersKey, waiterID) or '', '^(%d+) (%d+) (%d+) (%d+) (%S+) (.*)$')
    if not expiresAt or tonumber(expiresAt) <= nowMillis() then return nil end

    local since = expiresAt - entryTTL - waited
    return {id = waiterID, since = since, claimWindow = claimWindow, mode = mode, channel = channel}
  end

  -- Returns the first waiter, discarding expired entries ahead of it.
  function queue.first()
    while true do
      local waiterID = redis.call('ZRANGE', queueKey, '0', '0')[1]
      if not waiterID then return nil end

      local waiter = queue.get(waiterID)
      if waiter then return waiter end
      queue.remove(waiterID)
    end
  end

  -- Wakes a waiter, so that it runs acquire again. If the ACL forbids PUBLISH, it does so at its next poll.
  local function notify(waiter)
    if waiter and waiter.id ~= id then
      redis.pcall('PUBLISH', waiter.channel, 'wake ' .. waiter.id)
    end
  end

  -- Wakes the first waiter. Call it when the holder's TTL has changed, because waiters time their polls by it.
  function queue.notifyFirst()
    notify(queue.first())
  end

  -- Reserves the lock for as many waiters at the front of the queue as fit, and notifies them.
  function queue.handOver()
    for waiter in queue.first do
      if not hasRoomFor(waiter.mode) then return end

      queue.remove(waiter.id)
      admit(RESERVED_FOR .. waiter.id, waiter.mode, waiter.claimWindow)
      notify(waiter)
    end
  end

  return queue
end
