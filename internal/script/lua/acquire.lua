-- acquire.lua: takes the lock if it is this id's, or free while nobody waits; else its ticket waits.
--
-- run        how many tokens are wanted, one after the other
-- guard      the restart guard in ms; 0: none
-- ticket     empty: does not wait
-- place      when the waiter came, in us of the server's clock; 0: not known; -1: before all
-- waited     us
-- Reply granted  1, TIME, token (the last of the run), slot (-1: none)
--       refused  0, TIME, ms until this one should look again (-1: when it is called), place in line (-1: none), 1 if the
--                ticket was not there before, a number for the holder, the same on all nodes; 2^40: a try comes after waiters
--       -3, TIME, the restart guard in force
--
-- Run twice: the second run finds the place its own, and the ticket in line. If it was given back in between, an id
-- that is gone has it until its TTL ends.

guard, ticket = tonumber(guard), ticket or ''

-- A node that may have lost what it held grants nothing until that has ended, whatever its line says.
local known = tonumber(call('ZSCORE', L, 'guard') or '1000000000000') - 1000000000000
if known > 0 and known ~= guard then return {-3, now, known} end
if guard > 0 then
  if known == 0 then call('ZADD', L, text(guard + 1000000000000), 'guard') end
  lasts(counter())
  local info = redis.pcall('INFO', 'server')
  local uptime = type(info) == 'string' and string.match(info, 'uptime_in_seconds:(%d+)')
  if not uptime then return redis.error_reply('ERR the restart guard needs INFO, which this server hides') end
  local rest = guard + 1000 - uptime * 1000 -- whole seconds: up to one too many
  if rest > 0 then return redis.error_reply('GUARDED this node restarted and grants nothing for another ' .. text(rest) .. ' ms') end
end

local free, joined = false, 0
if has(kind, id) ~= 1 then
  if fits(kind) and not first() and (ticket == '' or not resting(false)) then
    free = true
  else
    if ticket ~= '' then joined = join(ticket, place, waited) end
    if not holder then pass() end
  end
end
if free or has(kind, id) == 1 then
  put(kind, id, expiry)
  call('ZREM', L, 'watch')
  if fence == '0' then return {1, now, 0, -1} end
  local p = tonumber(fence)
  if math.abs(p - now) > 1000000 then p = now end
  local token = math.max(counter() + 1, p) + run - 1
  if token - now > day then return tooFar() end
  return {1, now, token, mint(kind, id, token)}
end

local left
if kind == 'm' then
  left = call('PTTL', K)
  if left == -2 then left = 5 end -- it rests
else
  local at = kind == 'w' and -1 or 0 -- a writer waits for the reader that stays longest
  left = tonumber(call('ZRANGE', K, at, at, 'WITHSCORES')[2] or '0') - ms
end
left = math.max(-1, math.ceil(left))
local rank = ticket ~= '' and call('ZRANK', L, ticket) or -1
if rank >= 0 and left >= 0 and left < 300 then
  -- Most likely it is kept for a called waiter, which may be dead. One of the others looks whether it comes.
  if tonumber(call('ZSCORE', L, 'watch') or '0') <= ms then
    call('ZADD', L, text(ms + left), 'watch')
  elseif rank > 0 then
    left = -1
  end
elseif rank > 1 then
  left = -1
end
if (rank < 0 or rank > 0 and place == '-1') and first() then return {0, now, left, rank, joined, 1099511627776} end
local by, who = 0, holder or kind ~= 'm' and call('ZRANGE', K, 0, 0)[1] or ''
for i = 1, math.min(#who, 40) do by = (by * 31 + string.byte(who, i)) % 1099511627776 end
return {0, now, left, rank, joined, by}
