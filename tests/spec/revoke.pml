/* Revocation and minimum hold times, for a mutex on three nodes. Client 1 holds it, and client 2
 * wants it.
 *
 * Claims: client 2 gets no lease while client 1's is valid, nor before client 1's minimum hold time is
 * over. While client 1 works on after its deadline, only expiry lets client 2 in. A lease that a
 * majority has revoked is never extended by a majority again.
 * Time works as in mutex.pml.
 */
#define REVOKE_DELETES 1        /* revoking removes the holder instead of renaming it */
#define REVOKED_IS_EXTENDED 2   /* a node extends a revoked holder */
#define RELEASE_IGNORES_HOLD 3  /* releasing frees the lock before the minimum hold time is over */
#define HOLD_NOT_STORED 4       /* the nodes' TTL does not cover the minimum hold time */
#define DEADLINE_RELEASES 5     /* the release is sent as soon as the deadline passes */
#ifndef BUG
#define BUG 0
#endif

#define NODES 3
#define QUORUM 2

#define bit(n) (1 << (n))
#define count(set) ((set & 1) + (set >> 1 & 1) + (set >> 2 & 1))

mtype = { free, first, revoked, released, second };
mtype holder[NODES] = first;
byte coversHold = 3;            /* the nodes whose TTL covers the minimum hold time: a bare majority */

byte trusted = 7;               /* the nodes that client 1 trusts */
bool working = true;            /* client 1 has not released */
bool valid = true;              /* client 1 has not released, and its deadline has not passed */
bool mustHold = true;           /* the minimum hold time is not over */
byte wasRevoked;                /* the nodes on which client 1 has been revoked */
byte extendedSince;             /* the nodes that extended client 1 after a majority revoked it */
byte expired;                   /* the nodes on which the lock of client 1 has expired */
byte granted;                   /* the nodes that have granted client 2 the lock */

#define isFirsts(n) (holder[n] == first || holder[n] == revoked || holder[n] == released)

proctype Node(byte n) {
  do
  :: d_step { /* extend.lua */
       valid && (holder[n] == first || (BUG == REVOKED_IS_EXTENDED && holder[n] == revoked)) ->
       trusted = trusted | bit(n);
       extendedSince = (count(wasRevoked) >= QUORUM -> extendedSince | bit(n) : 0);
       printf("node %d extends client 1\n", n);
       assert(count(extendedSince) < QUORUM)
     }
  :: d_step { /* revoke.lua */
       holder[n] == first ->
       holder[n] = (BUG == REVOKE_DELETES -> free : revoked);
       wasRevoked = wasRevoked | bit(n);
       printf("an operator revokes client 1 on node %d\n", n)
     }
  :: d_step {
       trusted & bit(n) ->
       trusted = trusted & ~bit(n);
       valid = valid && count(trusted) >= QUORUM;
       printf("client 1 stops trusting node %d\n", n)
     }
  :: d_step { /* release.lua */
       (!working || (BUG == DEADLINE_RELEASES && !valid)) && (holder[n] == first || holder[n] == revoked) ->
       holder[n] = (mustHold && BUG != RELEASE_IGNORES_HOLD -> released : free);
       printf("node %d runs the release of client 1\n", n)
     }
  :: d_step {
       isFirsts(n) && !(trusted & bit(n)) && (!mustHold || !(coversHold & bit(n)) || BUG == HOLD_NOT_STORED) ->
       holder[n] = free;
       expired = expired | bit(n);
       printf("the lock expires on node %d\n", n)
     }
  :: d_step { /* acquire.lua */
       holder[n] == free ->
       holder[n] = second;
       granted = granted | bit(n);
       printf("node %d grants client 2 the lock\n", n);
       assert(count(granted) < QUORUM || (!valid && !mustHold));
       assert(count(granted) < QUORUM || !working || (granted & expired) == granted)
     }
  od
}

init {
  atomic { run Node(0); run Node(1); run Node(2) }
  do
  :: d_step { working -> working = false; valid = false; trusted = 0; printf("client 1 stops working\n") }
  :: d_step { mustHold -> mustHold = false; printf("the minimum hold time is over\n") }
  od
}
