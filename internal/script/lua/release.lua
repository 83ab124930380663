-- release.lua: gives back what an id has, the lock and its place in line. The lock goes to the first in line.
--
-- fence      not 0: plain commands were sent, and may have left the line too little time
-- ticket     its place in line; empty: none
-- rest       ms for which nobody else may have the place; empty: none; all: until the hold would have ended
-- successor  a ticket that waits on in its place; empty: none. place and waited are as for acquire
-- Reply 1 given back, 0 was not there; TIME
--
-- Run twice: nothing is left to give back. A successor that has left meanwhile is called in vain, once.

ticket, rest, successor = ticket or '', rest or '', successor or ''
local had = has(kind, id)
if had ~= 0 and rest ~= '' then
  local left = kind == 'm' and call('PTTL', K) or math.floor(call('ZSCORE', K, member(kind, id))) - ms
  if left < 0 then left = expiry end -- others may hold without an end
  -- The first run may prolong the hold: its holder counts from the answer to its acquisition, and the server from before.
  if rest ~= 'all' then left = had == 1 and tonumber(rest) or math.min(left, rest) end
  left = math.max(1, left) -- a key may have a TTL of 0 for its last ms
  outlive(K, left) -- needs no memory
  set(kind, id, left, 'reserved ')
elseif had ~= 0 then
  if kind == 'm' then call('DEL', K) else call('ZREM', K, member(kind, id)) end
  holder, alone = false, nil
end
if L then
  call('ZREM', L, ticket, (kind == 'm' or rest == '') and id or '') -- and its slot, or its token
  if fence ~= '0' then lasts(counter()) end
  if successor ~= '' then join(successor, place, waited) end
  if not pass() then resting(false) end -- it is free now, and may need no gap any more
  -- The first waiter was told when the hold would have ended: it asks again.
  local channel, who = string.match(rest ~= '' and rest ~= 'all' and first() or '', '^%w+ %d+ %d+ (.+)\n(.*)$')
  if who then redis.pcall('PUBLISH', channel, who) end
end
return {had ~= 0 and 1 or 0, now}
