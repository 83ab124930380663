-- mark.lua: stores a node's index under a key that belongs to one provider, unless an index is already
-- there. If two of the provider's nodes are the same server, the second finds the index of the first.
--
-- Replies with the stored index.

local markKey = KEYS[1]
local index, ttl = ARGV[1], ARGV[2]

-- The databases of a server fail together, so all marks go to database 0. A user who may not SELECT
-- is there already; asking first keeps the denial out of the server's ACL LOG. Asking fails on Redis 6, and
-- if SELECT has been renamed.
local couldCheck, maySelect = pcall(function() return redis.acl_check_cmd('SELECT', '0') end)
if maySelect or not couldCheck then redis.pcall('SELECT', '0') end

redis.call('PEXPIRE', markKey, ttl) -- first, so that a server at maxmemory allows the SET
redis.call('SET', markKey, index, 'NX', 'PX', ttl)
return tonumber(redis.call('GET', markKey))
