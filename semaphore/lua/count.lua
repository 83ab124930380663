-- count.lua: counts the permits that are in use. It changes nothing.

return keyError() or permitsInUse()
