/* A reader-writer lock on three nodes, with two readers and a writer.
 *
 * Claim: the writer's lease is never live together with a reader's, even though holders repair the
 * nodes that lack them. Time works as in mutex.pml.
 */
#define WRITER_IGNORES_READERS 1  /* a node admits the writer beside readers */
#define READER_IGNORES_WRITER 2   /* a node admits readers beside the writer */
#define REPAIR_FORCES_ENTRY 3     /* a repair does not check that there is room */
#define RELEASE_CLEARS_READERS 4  /* a reader's release also removes the other readers */
#ifndef BUG
#define BUG 0
#endif

#define NODES 3
#define CLIENTS 3
#define WRITER 0                  /* clients 1 and 2 are readers */
#define QUORUM 2

#define bit(n) (1 << (n))
#define count(set) ((set & 1) + (set >> 1 & 1) + (set >> 2 & 1))

byte holders[NODES];              /* a set of clients */
byte trusted[CLIENTS];            /* a set of nodes */
bool live[CLIENTS];

#define others(c, n) (holders[n] & ~bit(c))
#define hasRoom(c, n) (c == WRITER -> \
  (others(c, n) == 0 || BUG == WRITER_IGNORES_READERS) : \
  (!(holders[n] & bit(WRITER)) || BUG == READER_IGNORES_WRITER))

proctype Link(byte c, n) {
  do
  :: d_step { /* acquire.lua: an attempt, a repair, or a late copy of either */
       !(holders[n] & bit(c)) && (hasRoom(c, n) || (BUG == REPAIR_FORCES_ENTRY && live[c])) ->
       holders[n] = (hasRoom(c, n) -> holders[n] | bit(c) : bit(c));
       printf("node %d admits client %d\n", n, c)
     }
  :: d_step { /* the reply to acquire.lua or extend.lua */
       holders[n] & bit(c) ->
       trusted[c] = trusted[c] | bit(n);
       printf("client %d trusts node %d\n", c, n)
     }
  :: d_step {
       trusted[c] & bit(n) ->
       trusted[c] = trusted[c] & ~bit(n);
       live[c] = live[c] && count(trusted[c]) >= QUORUM;
       printf("client %d stops trusting node %d\n", c, n)
     }
  :: d_step { /* the TTL runs out, or release.lua runs */
       (holders[n] & bit(c)) && !(trusted[c] & bit(n)) ->
       holders[n] = (BUG == RELEASE_CLEARS_READERS -> 0 : others(c, n));
       printf("node %d drops client %d\n", n, c)
     }
  :: d_step {
       !live[c] && count(trusted[c]) >= QUORUM ->
       live[c] = true;
       printf("client %d gets a lease\n", c);
       assert(!(live[WRITER] && (live[1] || live[2])))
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
