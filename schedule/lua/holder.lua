-- holder.lua: tells a replica who has the mutex of a scheduled job. It changes nothing, and ignores id.
--
-- Replies with one of these, which match holderKind in winner.go.
local UNKNOWN_HOLDER, THIS_RUN, EARLIER_RUN = 0, 1, 2

local timeToDeadline = tonumber(ARGV[2]) -- for how many more ms the caller could start the run

local millisLeft, holder = nextExpiry()
if not holder then return UNKNOWN_HOLDER end
local isReleased = string.sub(holder, 1, #RELEASED_BY) == RELEASED_BY

local record = redis.call('HMGET', stateKey, 'winner', 'winnerHoldEnd')
local winner, winnerHoldEnd = record[1], record[2]

local holdLeft
if winner and (holder == winner or holder == RELEASED_BY .. winner) then
  holdLeft = tonumber(winnerHoldEnd) - nowMillis()
elseif isReleased then -- a short job can end before it is announced
  holdLeft = millisLeft
else
  return UNKNOWN_HOLDER
end

if holdLeft > timeToDeadline then return THIS_RUN end
if holdLeft <= 0 and not isReleased then return EARLIER_RUN end
return UNKNOWN_HOLDER -- the rest of the previous run's hold, which ends in time
