/* Changing a fixed TTL on one node. The holder makes three calls of Lease.Extend, each for a short or
 * a long TTL, without waiting for the earlier ones. Each request may run late, twice or never.
 *
 * Claim: whenever the holder relies on a long TTL, the node has one.
 */
#define NO_VERSIONS 1         /* the node applies requests in the order in which they arrive */
#define SHRINKS_ON_REPLY 2    /* the holder shortens its deadline only when the node has confirmed */
#define OLD_REPLY_COUNTS 3    /* the holder trusts the reply to a call that is not its latest */
#ifndef BUG
#define BUG 0
#endif

#define CALLS 3

/* The holder. */
byte sent;                    /* the version of its latest request */
bool wantsLong[CALLS + 1];    /* by version */
bool reliesOnLong = true;

/* The node. */
byte lastVersion;
bool hasLong = true;
bool replied[CALLS + 1];

inline send(isLong) {
  sent++;
  wantsLong[sent] = isLong;
  reliesOnLong = reliesOnLong && (isLong || BUG == SHRINKS_ON_REPLY);
  printf("the holder sends request %d, long = %d\n", sent, isLong)
}

proctype Request(byte version) {
  do
  :: d_step { /* setttl.lua */
       version <= sent ->
       if
       :: version > lastVersion || BUG == NO_VERSIONS -> hasLong = wantsLong[version]; lastVersion = version
       :: else -> hasLong = hasLong || wantsLong[version]
       fi;
       replied[version] = true;
       printf("the node runs request %d\n", version);
       assert(hasLong || !reliesOnLong)
     }
  :: d_step {
       replied[version] && (version == sent || BUG == OLD_REPLY_COUNTS) ->
       reliesOnLong = wantsLong[version];
       printf("the holder receives the reply to request %d\n", version);
       assert(hasLong || !reliesOnLong)
     }
  od
}

init {
  atomic { run Request(1); run Request(2); run Request(3) }
  do
  :: d_step { sent < CALLS -> send(true) }
  :: d_step { sent < CALLS -> send(false) }
  od
}
