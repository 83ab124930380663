/* A semaphore with two permits. Clients 0 to 2 want one permit each, and client 3 wants both.
 *
 * Claim: live leases never have more than two permits. Time works as in mutex.pml.
 */
#define MAJORITY_OF_NODES 1   /* there are three nodes, and a permit on two of them is enough */
#define COUNTS_HOLDERS 2      /* a node counts holders instead of permits */
#define TRUSTED_TOO_LONG 3    /* validity counts from the reply, or has no allowance for drift */
#ifndef BUG
#define BUG 0
#endif

#define CLIENTS 4
#define LIMIT 2
#define NODES (BUG == MAJORITY_OF_NODES -> 3 : 1)
#define QUORUM (NODES / 2 + 1)

#define bit(n) (1 << (n))
#define count(set) ((set & 1) + (set >> 1 & 1) + (set >> 2 & 1) + (set >> 3 & 1))
#define permits(set) (count(set) + (set >> 3 & 1))

byte holders[3];              /* for each node, a set of clients */
byte trusted[CLIENTS];        /* a set of nodes */
byte live;                    /* a set of clients */

proctype Link(byte c, n) {
  do
  :: d_step { /* acquire.lua, possibly late */
       (BUG == COUNTS_HOLDERS -> count((holders[n] | bit(c))) : permits((holders[n] | bit(c)))) <= LIMIT ->
       holders[n] = holders[n] | bit(c);
       printf("node %d admits client %d\n", n, c)
     }
  :: d_step {
       holders[n] & bit(c) ->
       trusted[c] = trusted[c] | bit(n);
       live = (count(trusted[c]) >= QUORUM -> live | bit(c) : live);
       printf("client %d trusts node %d\n", c, n);
       assert(permits(live) <= LIMIT)
     }
  :: d_step {
       trusted[c] & bit(n) ->
       trusted[c] = trusted[c] & ~bit(n);
       live = (count(trusted[c]) >= QUORUM -> live : live & ~bit(c));
       printf("client %d stops trusting node %d\n", c, n)
     }
  :: d_step {
       (holders[n] & bit(c)) && (!(trusted[c] & bit(n)) || BUG == TRUSTED_TOO_LONG) ->
       holders[n] = holders[n] & ~bit(c);
       printf("node %d drops client %d\n", n, c)
     }
  od
}

init {
  byte c, n;
  atomic {
    for (c : 0 .. CLIENTS - 1) {
      for (n : 0 .. NODES - 1) { run Link(c, n) }
    }
  }
}
