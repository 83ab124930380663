-- drop.lua: deletes a key if it has a value, and tells whether the server has a command for that.
--
-- Reply 0 it has another value; else 1 it has none that this user may run, 2 DELEX, 3 DELIFEQ
--
-- Run twice: nothing is left to delete.

if redis.call('GET', KEYS[1]) ~= value then return 0 end
redis.call('DEL', KEYS[1])
local function may(...) return select(2, pcall(redis.acl_check_cmd, ...)) == true end
if (redis.REDIS_VERSION_NUM or 0) >= 0x080400 and may('DELEX', KEYS[1], 'IFEQ', value) then return 2 end
return (redis.VALKEY_VERSION_NUM or 0) >= 0x090000 and may('DELIFEQ', KEYS[1], value) and 3 or 1
