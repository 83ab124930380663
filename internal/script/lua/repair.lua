-- repair.lua: puts a hold back on a node that has lost it, if there is room. If there is none, a client without
-- a majority has the place: then the hold goes before all waiters, and is put back again soon.
--
-- ticket     with which it waits
-- latest     the server's TIME, in us, from which on nothing is put back
-- Reply 1 put back or there, 0 no room, or too late; TIME
--
-- Run twice: the second run finds the hold its own, or puts it back where it was lost once more. So the answer never
-- proves that the hold has been there all the time, and neither does what the node says before latest.

if now >= tonumber(latest) then return {0, now} end
if has(kind, id) ~= 1 and not fits(kind) then
  join(ticket, '-1')
  return {0, now}
end
put(kind, id, expiry)
call('ZREM', L, ticket)
return raise() or {1, now}
