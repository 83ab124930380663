-- wake.lua: wakes the first waiter, so that it reads the holder's TTL again. id is empty.
--
-- Replies OK.

openQueue().notifyFirst()
return OK
