-- announce.lua: records that id has won a run of a scheduled job, and when its minimum hold time ends. The record
-- counts only while id has the mutex (see holder.lua), so the script is safe to run twice or late.
--
-- Replies OK, or REFUSED if id is not the holder.

local holdLeft = tonumber(ARGV[2]) -- in ms

if not holds(id) then return REFUSED end

redis.call('HSET', stateKey, 'winner', id, 'winnerHoldEnd', integer(nowMillis() + holdLeft))
keepKey(stateKey, math.max(timeLeft(id), 1)) -- a node that got the lock by a repair may not have had the key
return OK
