/* Holds that are revoked, and locks that are held at least for a time: something stands in the hold's place, so
 * nobody has the lock before the holder's claim is over and its time is up. And a hold that a majority has revoked
 * is not extended by a majority any more.
 *
 * A node may end a hold, or what stands for it, at any moment after what it confirmed has passed, and not before.
 * A lock's time is no longer than an Expiry, so where the holder dies, the time is up first.
 */
#define REVOKED_IS_FREE 1     /* a revoked hold is removed */
#define RELEASED_IS_FREE 2    /* a lock that is released before its time is free at once */
#define LONGER_THAN_EXPIRY 3  /* the time is longer than an Expiry */
#define REVOKED_IS_EXTENDED 4 /* what stands for a revoked hold is prolonged as if it was the hold */
#ifndef BREAK
#define BREAK 0
#endif

#define CLIENTS 2
#define NODES 3
#define MAJORITY 2

#define FREE 0                /* the clients are 1 and 2 */
byte hold[NODES];             /* whose it is */
bool reserved[NODES];         /* another name stands there for it */
byte counts[CLIENTS + 1];     /* the nodes, one bit each, whose confirmations have not passed */
bool claims[CLIENTS + 1];
bool early[CLIENTS + 1];      /* the time for which the lock is held at least is not up */
byte renewed[CLIENTS + 1];    /* the nodes that extended the hold after a majority had revoked it */
byte i;

#define bit(n) (1 << (n))
#define many(set) ((set & 1) + (set >> 1 & 1) + (set >> 2 & 1))
#define revoked(c) ((hold[0] == c && reserved[0]) + (hold[1] == c && reserved[1]) + (hold[2] == c && reserved[2]) >= MAJORITY)
#define idle(c) (!claims[c] && !early[c])

proctype scripts(byte c, n) {
  do
  :: d_step { idle(c) && hold[n] == FREE -> hold[n] = c; counts[c] = counts[c] | bit(n); printf("node %d grants client %d the lock\n", n, c) }
  :: d_step {
       claims[c] && hold[n] == c && (!reserved[n] || BREAK == REVOKED_IS_EXTENDED) && !(counts[c] & bit(n)) ->
       counts[c] = counts[c] | bit(n); printf("node %d extends client %d\n", n, c);
       renewed[c] = (revoked(c) -> renewed[c] | bit(n) : 0);
       assert(many(renewed[c]) < MAJORITY)
     }
  :: d_step {
       hold[n] == c && !reserved[n] && claims[c] ->
       reserved[n] = BREAK != REVOKED_IS_FREE; hold[n] = (reserved[n] -> c : FREE);
       printf("an operator revokes the hold of client %d on node %d\n", c, n)
     }
  :: d_step {
       counts[c] & bit(n) ->
       counts[c] = counts[c] & ~bit(n); printf("what node %d confirmed to client %d passes\n", n, c);
       claims[c] = claims[c] && many(counts[c]) >= MAJORITY;
       /* The last of a majority's confirmations is from when the lock was had, or later. */
       early[c] = early[c] && (claims[c] || BREAK == LONGER_THAN_EXPIRY)
     }
  :: d_step { /* by its TTL, or by a release */
       hold[n] == c && !(counts[c] & bit(n)) && !(early[c] && !claims[c] && BREAK != LONGER_THAN_EXPIRY) ->
       hold[n] = FREE; reserved[n] = false; printf("node %d is free\n", n)
     }
  od
}

proctype client(byte c) {
  do
  :: d_step {
       idle(c) && many(counts[c]) >= MAJORITY ->
       printf("client %d has the lock, and holds it at least for a time\n", c);
       assert(idle(3 - c));
       claims[c] = true; early[c] = true; renewed[c] = 0
     }
  :: d_step { early[c] -> early[c] = false; printf("the time of client %d is up\n", c) }
  :: d_step { /* before its time: the nodes keep the place */
       claims[c] ->
       claims[c] = false; counts[c] = 0; printf("client %d gives the lock back\n", c); i = 0;
       do
       :: i < NODES ->
          if
          :: hold[i] == c -> reserved[i] = early[c] && BREAK != RELEASED_IS_FREE; hold[i] = (reserved[i] -> c : FREE)
          :: else
          fi;
          i++
       :: else -> break
       od;
       i = 0
     }
  od
}

init {
  atomic {
    byte c, n;
    for (c : 1 .. CLIENTS) {
      run client(c);
      for (n : 0 .. NODES - 1) { run scripts(c, n) }
    }
    c = 0; n = 0
  }
}
