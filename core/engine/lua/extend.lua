-- extend.lua: keeps a holder for at least ttl more ms, and makes sure that the node has its fencing token. It
-- follows held.lua. It never shortens a TTL, so it is safe to run twice or late.
--
-- Replies OK, REFUSED or REVOKED.

local ttl = tonumber(ARGV[2])
local stateTTL = tonumber(ARGV[3]) -- ttl plus the token retention
local token = tonumber(ARGV[4])    -- 0 if the holder has none

replace(id, id, math.max(ttl, timeLeft(id)))
if stateKey then keepState(token, stateTTL) end -- the write for WAIT, if an owned lock's replace makes none
return OK
