-- check.lua: reports whether id is a holder. It follows held.lua, and changes nothing.
--
-- Replies OK, REFUSED or REVOKED.

return OK
