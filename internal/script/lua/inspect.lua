-- inspect.lua: lists the holders and the waiters, 64 of each on a page. It changes nothing.
--
-- Reply 1, TIME, limit (0: none), 1 if another page may follow, then for each
--       what    1 the only holder; 2 a holder beside others; 3 waits to be the only one; 4 waits to hold beside others
--       when    holder: ms until the hold ends, -1: it does not; waiter: us for which it has waited
--       number  holder: the slot of a permit, the token of an only holder, -1: none; waiter: 1 if it is called
--       id      its length, and six bytes in each integer
--
-- Run twice: it reads twice.

local from, reply = page * 64, {1, now, (call('ZSCORE', L, 'limit') or 4294967296) - 4294967296, 0}

local function tell(kd, waits, when, number, who)
  local what = (waits and 3 or 1) + ((kd == 'm' or kd == 'w') and 0 or 1)
  who = string.sub(who, 1, 512) -- another program may keep anything there
  for _, n in ipairs({what, when, number, #who}) do reply[#reply + 1] = n end
  for i = 1, #who, 6 do
    local six = 0
    for j = i, math.min(i + 5, #who) do six = six * 256 + string.byte(who, j) end
    reply[#reply + 1] = six
  end
end

local function read(key, low, high)
  local found = call('ZRANGEBYSCORE', key, low, high, 'WITHSCORES', 'LIMIT', from, 64)
  if #found == 128 then reply[4] = 1 end
  return found
end

if kind == 'm' then
  local called = string.match(holder or '', '^called (.*)')
  if holder and from == 0 then
    tell(kind, called, called and 0 or call('PTTL', K), called and 1 or tonumber(alone or call('ZSCORE', L, holder) or '-1'), called or holder)
  end
else
  local held = read(K, text(ms + 1), '+inf')
  for i = 1, #held, 2 do
    local kd, who, ends = kind, held[i], held[i + 1]
    if kind == 'w' or kind == 'r' then kd, who = string.sub(who, 1, 1), string.sub(who, 2) end
    local called, over = ends % 1 == 0.25, ends % 1 == 0.5
    tell(kd, called, called and 0 or math.floor(ends) - ms, called and 1 or tonumber(call('ZSCORE', L, who) or '-1'), (over and 'reserved ' or '') .. who)
  end
end
local line = read(L, '-inf', '(0')
for i = 1, #line, 2 do
  local kd, who = string.match(line[i], '^(%w+).-\n(.*)$')
  tell(kd, true, math.max(0, now - line[i + 1] - 9000000000000000), 0, who)
end
return reply
