-- count.lua: counts the permits that are in use. It changes nothing.

return redis.call('ZCOUNT', holdersKey, integer(nowMillis() + 1), '+inf')
