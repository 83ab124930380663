-- gate.lua: the start of a gated script. It gives that a digest of its own, and lets a client cache it without
-- running it; see gate.go.

if ARGV[1] == '' then return 0 end
