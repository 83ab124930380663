-- line.lua: the waiters. What becomes free goes to the first in line, and is never free while somebody waits.

local function first() return call('ZRANGEBYSCORE', L, '-inf', '(0', 'LIMIT', '0', '1')[1] end

-- join takes a ticket to its place, by when its waiter came: the client proposes that, so that it is
-- the same on all nodes, unless it is off this server's clock. It returns 1 if the ticket was not there.
local function join(who, place, waited)
  local joined = 0
  if alone then -- its holder must not delete the key, and does not find its value now
    call('SET', K, holder, 'KEEPTTL')
    call('ZADD', L, alone, holder)
  end
  if place == '-1' then
    call('ZADD', L, '-9000000000000000', who)
  elseif not call('ZSCORE', L, who) then
    joined = 1
    local came = now - waited
    if math.abs(place - came) < 1000000 then came = tonumber(place) end
    -- If the last one in line is still to come, the clock was set back. The line keeps its order, before all who come now.
    local last = call('ZREVRANGEBYSCORE', L, '(0', '-inf', 'WITHSCORES', 'LIMIT', '0', '1')[2]
    local ahead = last and last + 9000000000000000 - now or 0
    if ahead > 1000000 then
      for _, ticket in ipairs(call('ZRANGEBYSCORE', L, '-inf', '(0')) do call('ZINCRBY', L, text(-ahead - 1000000), ticket) end
    end
    call('ZADD', L, text(came - 9000000000000000), who)
  end
  lasts()
  return joined
end

-- lowest returns the lowest free slot: slots are distinct, so the r-th is r as long as no lower one is free.
local function lowest()
  local waiting = call('ZCOUNT', L, '-inf', '(0')
  local low, high = 0, call('ZCOUNT', L, 0, 2147483647)
  while low < high do
    local mid = math.floor((low + high) / 2)
    if tonumber(call('ZRANGE', L, waiting + mid, waiting + mid, 'WITHSCORES')[2]) == mid then low = mid + 1 else high = mid end
  end
  return low
end

-- slot returns the slot of a permit, and gives it one if it has none.
local function slot(limit, who)
  local mine = call('ZSCORE', L, who)
  if mine then return tonumber(mine) end
  local free = lowest()
  if free >= tonumber(limit) then -- another client has removed permits that had ended
    for _, other in ipairs(call('ZRANGEBYSCORE', L, 0, 2147483647)) do
      if not call('ZSCORE', K, other) then call('ZREM', L, other) end
    end
    free = lowest()
  end
  call('ZADD', L, free, who, 4294967296 + limit, 'limit')
  return free
end

-- mint stores the token of a new holder, and returns its slot; -1: it has none.
local function mint(kd, who, token)
  local score = text(token)
  call('ZADD', L, score, 'token', score, tonumber(kd) and 'token' or who)
  lasts(token)
  if tonumber(kd) then return slot(kd, who) end
  call('ZREMRANGEBYSCORE', L, '1000000000000000', '(' .. score) -- of holders that have died
  return -1
end

-- resting reports whether a free mutex is left alone. Other libraries would never find it free: while waiters have it from hand
-- to hand, they have 5 ms each second.
local function resting(contended)
  if kind ~= 'm' then return false end
  local left = (call('ZSCORE', L, 'gap') or 2 * ms) - ms
  if left > 0 and left <= 1005 then return left > 1000 end
  -- It is due; or there is none, or the clock was set back.
  if contended then call('ZADD', L, text(ms + (left <= 0 and 1005 or 1000)), 'gap') elseif left ~= ms then call('ZREM', L, 'gap') end
  return contended and left <= 0
end

-- give lets a waiter have the place, and returns what it is told. It has its claim time to come for the lock.
-- If it names a term, came within a tenth of that and its process listens, it is granted the lock instead: "id\ntoken slot".
local function give(head, kd, claim, term, channel, who)
  if has(kd, who) ~= 0 then return who end -- a release that came twice has put it in line again
  local waited = term ~= '0' and who ~= id and now - 9000000000000000 - call('ZSCORE', L, head) or -1
  if waited >= 0 and waited < term * 100 and redis.pcall('PUBSUB', 'NUMSUB', channel)[2] == 1 then
    local token = kd == 'r' and 0 or math.max(counter() + 1, now)
    set(kd, who, term, '')
    return token - now > day and who or who .. '\n' .. text(token) .. ' ' .. (kd == 'r' and -1 or mint(kd, who, token))
  end
  set(kd, who, claim, 'called ')
  if tonumber(kd) then slot(kd, who) end
  return who
end

-- pass gives what is free to all who come first and fit, and tells them. It returns whether anybody waited.
local function pass()
  local head = first()
  local waited = head ~= nil
  while head do
    local kd, claim, term, channel, who = string.match(head, '^(%w+) (%d+) (%d+) (.*)\n(.*)$')
    if not fits(kd) then break end
    local free = resting(true)
    local message = free and who or give(head, kd, claim, term, channel, who)
    if not free then call('ZREM', L, head) end -- last: a line that is empty for a moment loses its TTL
    if channel ~= '' and who ~= id then redis.pcall('PUBLISH', channel, message) end -- without the right, waiters poll
    if free or kd == 'm' then break end
    head = first()
  end
  return waited
end
