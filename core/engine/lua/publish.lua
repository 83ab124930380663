-- publish.lua: publishes messages. The arguments are pairs of a channel and a message. The keys only
-- route the call, and are not accessed.
--
-- Replies 1.

for i = 1, #ARGV, 2 do
  redis.call('PUBLISH', ARGV[i], ARGV[i + 1])
end
return 1
