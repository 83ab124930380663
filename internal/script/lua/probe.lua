-- probe.lua: writes a node's index under the key of its set, if nothing is there.
--
-- Reply 1, TIME in us, the index stored
--
-- Run twice: the second run reads what the first wrote.

-- The databases of a server are one server, so all marks are in the first. A user who may not SELECT can only be
-- there; it is asked about beforehand, since a refusal would stand in the server's ACL LOG.
if not redis.acl_check_cmd or redis.acl_check_cmd('SELECT', '0') then redis.pcall('SELECT', '0') end

-- What is there stays as long as what is written, and SET is not refused for want of memory.
redis.call('PEXPIRE', KEYS[1], 60000)
redis.call('SET', KEYS[1], index, 'NX', 'PX', 60000)
local time = redis.call('TIME')
return {1, tonumber(time[1]) * 1000000 + tonumber(time[2]), tonumber(redis.call('GET', KEYS[1]) or '-1')}
