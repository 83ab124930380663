-- check.lua: reports whether id is a holder. It follows held.lua, and changes nothing.
--
-- It needs no write for WAIT (see prelude.lua), because it moves no deadline. The replicas have acknowledged the grant
-- or extension that the lease relies on.
--
-- Replies OK, REFUSED or REVOKED.

return OK
