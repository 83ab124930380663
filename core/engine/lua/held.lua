-- held.lua: the start of the scripts that check or extend a lease. Unless id is a holder, it ends the script with
-- REFUSED or REVOKED, so none of them ever adds a holder.
--
-- While a slot is being migrated, Redis Cluster rejects a call that names a missing key. So the client passes
-- only the keys that exist while the lock is held: never the queue's, and stateKey only if the lease needs it.

if not holds(id) then
  if holds(REVOKED_FROM .. id) then return REVOKED end
  requirePrimary()
  return REFUSED
end
