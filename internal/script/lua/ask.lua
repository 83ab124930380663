-- ask.lua: sends a message, and after it the id; without one, a message for each holder.
--
-- Reply 1, TIME
--
-- Run twice: they are told twice.

for _, who in ipairs(id ~= '' and {member(kind, id)} or kind == 'm' and {holder or nil} or call('ZRANGEBYSCORE', K, text(ms + 1), '+inf')) do
  call('PUBLISH', channel, message .. ((kind == 'w' or kind == 'r') and string.sub(who, 2) or who))
end
return {1, now}
