/* Three waiters for a mutex on three nodes. They reach the nodes in any order, so each may be granted
 * one node and be queued on the other two.
 *
 * Claim: they cannot block each other for good. In every state in which no step would change anything,
 * all three have had the lock. This is about the order of the queues; the backoff that keeps waiters
 * from relinquishing forever is left to the simulation.
 */
#define KEEPS_MINORITY 1      /* a waiter never relinquishes the nodes that it holds */
#define NO_COMMON_TICKET 2    /* a waiter keeps the ticket that each node gave it */
#ifndef BUG
#define BUG 0
#endif

#define NODES 3
#define WAITERS 3
#define QUORUM 2
#define FREE 0                /* waiters are numbered from 1 */

byte holder[NODES];
byte tickets[NODES * WAITERS];  /* 0 if the waiter has not reached the node, or has left */
#define ticket(n, w) tickets[(n) * WAITERS + (w) - 1]

byte common[WAITERS + 1];     /* the ticket that the waiter presents to all nodes */
bool served[WAITERS + 1];
byte i, best;                 /* scratch space for handOver */

#define max(a, b) (a > b -> a : b)
#define lastTicket(n) max(max(ticket(n, 1), ticket(n, 2)), ticket(n, 3))
#define highestOffer(w) max(max(ticket(0, w), ticket(1, w)), ticket(2, w))
#define reached(w) ((ticket(0, w) > 0) + (ticket(1, w) > 0) + (ticket(2, w) > 0))
#define held(w) ((holder[0] == w) + (holder[1] == w) + (holder[2] == w))

/* Redis orders equal scores by member, which is the same on every node. */
#define isAhead(n, v, w) (ticket(n, v) > 0 && (ticket(n, v) < ticket(n, w) || (ticket(n, v) == ticket(n, w) && v < w)))
#define isFirst(n, w) (!isAhead(n, 1, w) && !isAhead(n, 2, w) && !isAhead(n, 3, w))

inline handOver(n) {
  best = FREE;
  for (i : 1 .. WAITERS) { best = (ticket(n, i) > 0 && isFirst(n, i) -> i : best) }
  holder[n] = best;
  i = 0; best = 0
}

proctype Link(byte w, n) {
end:
  do
  :: d_step {
       !served[w] && ticket(n, w) == 0 ->
       ticket(n, w) = lastTicket(n) + 1;
       holder[n] = (holder[n] == FREE -> w : holder[n]);
       printf("waiter %d reaches node %d, whose holder is %d\n", w, n, holder[n])
     }
  :: d_step {
       BUG != NO_COMMON_TICKET && !served[w] && common[w] > 0 && ticket(n, w) > 0 && ticket(n, w) != common[w] ->
       ticket(n, w) = common[w];
       printf("waiter %d presents ticket %d to node %d\n", w, common[w], n)
     }
  :: d_step { /* if the waiter is first, relinquishing returns the node to it and changes nothing */
       BUG != KEEPS_MINORITY && !served[w] && holder[n] == w && held(w) < QUORUM && !isFirst(n, w) ->
       handOver(n);
       printf("waiter %d relinquishes node %d to waiter %d\n", w, n, holder[n])
     }
  :: d_step {
       served[w] && ticket(n, w) > 0 ->
       ticket(n, w) = 0;
       if
       :: holder[n] == w -> handOver(n)
       :: else
       fi;
       printf("waiter %d releases node %d\n", w, n)
     }
  od
}

/* A waiter that never reaches its end is reported as an invalid end state. */
proctype Waiter(byte w) {
  d_step { reached(w) >= QUORUM -> common[w] = highestOffer(w) }
  d_step { held(w) >= QUORUM -> served[w] = true; common[w] = 0; printf("waiter %d gets the lock\n", w) }
}

init {
  byte w, n;
  atomic {
    for (w : 1 .. WAITERS) {
      run Waiter(w);
      for (n : 0 .. NODES - 1) { run Link(w, n) }
    }
  }
}
