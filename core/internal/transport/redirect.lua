#!lua
-- redirect.lua: does nothing, but the line above makes the server treat it as a write. The other scripts cannot
-- have that line, because Redis 6 rejects it.

return 0
