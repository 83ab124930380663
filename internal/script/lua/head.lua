-- head.lua: what the scripts of a hold begin with. The line before it names the arguments.
--
-- KEYS  1 the hold
--       2 the line; left out where it may be at another server of a cluster, or need not exist
-- kind  m: mutex; w, r: writer, reader; a number: a permit under that limit
-- id    of one attempt, never used again
-- expiry in ms
-- fence the token that is proposed or to be kept up, in us; 0: the lock has none
-- Reply a flat array of integers: a status, the server's TIME in us, and the verb's own.
--
-- The hold of a mutex is a string, as every SET NX PX lock has it. Other holds are members of a sorted
-- set, scored with the server's time in ms at which they end: permits by their id, readers and writers
-- with their kind before it. A hold that is over and still has its place has "reserved " before its id,
-- or half a ms more; a place that is kept for a called waiter has "called ", or a quarter. A mutex that
-- plain commands took has "alone " and its token there, until somebody waits.
--
-- The line is one sorted set:
--   score below 0         a waiter: "kind claim term channel\nid", first come first
--   0 to 2^31             the slot of the permit with that id
--   2^32 and more         "limit": as of the last permit
--   10^12 and more        "guard": the restart guard in ms
--                         "watch": until when, in ms, a waiter looks whether the called one comes
--                         "gap": when, in ms, a mutex that is passed on is left free for other libraries
--   10^15 and more        "token": the highest fencing token; and the holder's, by the id of a mutex or writer
--
-- A server whose memory is full refuses a command that may need some, unless the script has written
-- before. PEXPIRE, DEL and ZREM need none. So what must never be refused begins with one of them.

expiry = tonumber(expiry)

local K, L = KEYS[1], KEYS[2]
local call = redis.call
local time = call('TIME') -- once: on some servers it moves within a script
local now = time[1] * 1000000 + time[2]
local ms = math.floor(now / 1000)

local holder = kind == 'm' and call('GET', K) -- of a mutex; what changes the key changes this, too
local alone, taker = string.match(holder or '', '^alone (%d+) (.*)')
holder = taker or holder

local function text(n) return string.format('%.0f', n) end

-- outlive raises a key's TTL and never lowers it.
local function outlive(key, d) call('PEXPIRE', key, math.max(tonumber(d), call('PTTL', key))) end

-- member is what stands in the sorted set for an id.
local function member(kd, who) return (kd == 'w' or kd == 'r') and kd .. who or who end

-- has returns 1 if the id has the place, -2 if it is only reserved, and else 0.
local function has(kd, who)
  if kd == 'm' then return (holder == who or holder == 'called ' .. who) and 1 or holder == 'reserved ' .. who and -2 or 0 end
  local ends = tonumber(call('ZSCORE', K, member(kd, who)) or '0')
  return ends <= ms and 0 or ends % 1 == 0.5 and -2 or 1
end

-- set lets the id have the place for d ms, in a state: none, "called " or "reserved ".
local function set(kd, who, d, state)
  if kd == 'm' then
    holder, alone = state .. who, nil
    return call('SET', K, holder, 'PX', d)
  end
  call('ZADD', K, text(ms + d) .. (state == 'called ' and '.25' or state == 'reserved ' and '.5' or ''), member(kd, who))
  outlive(K, d)
end

-- put lets the id have the place for d ms, or prolongs that.
local function put(kd, who, d)
  local ends = kd ~= 'm' and call('ZSCORE', K, member(kd, who))
  if ends or holder == who then outlive(K, d) elseif holder then call('DEL', K) end -- needs no memory
  if holder ~= who then set(kd, who, math.max(d, math.ceil((ends or 0) - ms)), '') end
end

-- A place is kept for a called waiter for 2 s at most. If it is kept for longer, the clock was set back since.
local longest = 2100

-- fits reports whether there is room for one more of a kind. A permit counts against the limit of the caller that wants it.
local function fits(kd)
  if kd == 'm' then
    if holder and string.sub(holder, 1, 7) == 'called ' and call('PTTL', K) > longest then holder = call('DEL', K) == 0 end
    return not holder
  end
  for _, ended in ipairs(call('ZRANGEBYSCORE', K, '-inf', text(ms))) do
    call('ZREM', K, ended)
    if L then call('ZREM', L, ended) end
  end
  local soonest = call('ZRANGE', K, 0, 0, 'WITHSCORES')
  while soonest[1] and soonest[2] % 1 == 0.25 and soonest[2] - ms > longest do
    call('ZREM', K, soonest[1])
    soonest = call('ZRANGE', K, 0, 0, 'WITHSCORES')
  end
  if not soonest[1] or kd == 'w' then return not soonest[1] end
  if kd == 'r' then return string.sub(soonest[1], 1, 1) == 'r' end
  return call('ZCARD', K) < tonumber(kd)
end

-- lasts keeps the line, and the token in it until the server's clock, the floor of new ones, has passed it.
local function lasts(token) outlive(L, math.max(150000, 2 * expiry) + math.max(0, math.ceil(((token or 0) - now) / 1000))) end

local function counter() return tonumber(call('ZSCORE', L, 'token') or '0') end

local day = 86400000000
local function tooFar() return redis.error_reply('ERR the fencing counter of ' .. K .. ' is more than a day ahead of the clock') end

-- raise makes the counter at least the holder's token; it returns an error where that is days ahead.
local function raise()
  if not L then return nil end
  local have, token = counter(), tonumber(fence)
  if token > have and token - now > day then return tooFar() end
  if token > have then call('ZADD', L, fence, 'token') end
  if token > 0 and not tonumber(kind) then call('ZADD', L, fence, id) end
  if token > 0 or call('EXISTS', L) == 1 then lasts(math.max(have, token)) end
end
