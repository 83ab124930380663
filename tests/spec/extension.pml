/* A lease on three nodes that are extended and put back: if somebody else ever has the lock beside it, it
 * ends. Nodes may lose the hold at any time, as often as they like, so that others get in. What is checked
 * is that the lease does not live on for longer than an Expiry from then: "extended" means "mine all the time".
 * Where nodes lose nothing, nobody else gets in.
 *
 * Time is a row of moments, numbered from the oldest that still counts. What was confirmed in a moment is
 * worth an Expiry from it, so the oldest confirmations pass first: pass takes one from all numbers.
 *
 * Also with -DLOSSES=0.
 * Deeper with -DMOMENTS=3.
 */
#define HALF_IS_ENOUGH 1      /* half of the nodes count as a majority */
#define REPAIR_COUNTS 2       /* a node counts as soon as the hold was put back */
#define MOVED_COUNTS 3        /* a node counts when the deadline has moved without it */
#define LATE_PUTS 4           /* a hold may be put back again at any later time */
#define ABSENT_COUNTS 5       /* a node that has the hold no more counts until its last confirmation passes */
#define UNHEARD_COUNTS 6      /* a node counts whose first word is that it has extended the hold */
#ifndef BREAK
#define BREAK 0
#endif

#ifndef LOSSES                /* nodes lose the hold */
#define LOSSES 1
#endif
#ifndef MOMENTS
#define MOMENTS 2
#endif
#define NODES 3
#define MAJORITY (BREAK == HALF_IS_ENOUGH -> 1 : 2)

mtype = { free, ours, others };
mtype hold[NODES] = ours;

/* What the lease's client knows of each node. */
#define ABSENT 255
byte answer[NODES];           /* on its way: the moment of an extension, or ABSENT; 0: none */
byte confirmed[NODES] = 1;    /* the moment of the last extension that was heard of; 0: it has passed */
bool repaired[NODES];         /* the hold was put back: the node does not count */
byte seen[NODES];             /* when it was seen there after that; 0: not yet */
bool put[NODES];              /* a repair is on its way */

byte now_ = 1;
byte until = 1;               /* what the deadline comes from; 0: the lease is over */
byte theirs;                  /* when others had a majority first; 0: never */
byte i, k;

#define max(a, b) (a > b -> a : b)
#define down(x, least) x = (x > least -> x - 1 : x)
#define has(n) (!repaired[n] && confirmed[n] >= k)
#define proves(m, n) (m != n && !repaired[m] && confirmed[m] > seen[n])

/* recount takes the latest moment that a majority confirms. */
inline recount() {
  i = 0;
  do
  :: i < NODES -> /* the others have had the lock since the hold was seen there: so the node may count again */
     repaired[i] = repaired[i] && !(seen[i] && proves(0, i) + proves(1, i) + proves(2, i) >= MAJORITY) && BREAK != REPAIR_COUNTS;
     i++
  :: else -> break
  od;
  k = MOMENTS;
  do
  :: k > 0 && has(0) + has(1) + has(2) < MAJORITY -> k--
  :: else -> break
  od;
  if
  :: BREAK == MOVED_COUNTS && k > until -> repaired[0] = false; repaired[1] = false; repaired[2] = false
  :: else
  fi;
  until = k;
  i = 0; k = 0;
  assert(!until || !theirs || until <= theirs && LOSSES)
}

inline ran(n, there) {
  d_step {
    until && !answer[n] && there == (hold[n] == ours) ->
    answer[n] = (there -> now_ : ABSENT);
    if
    :: there -> printf("node %d extends the hold\n", n)
    :: else -> printf("node %d has no hold to extend\n", n)
    fi
  }
}

inline hear(n) {
  d_step {
    until && answer[n] ->
    if
    :: answer[n] != ABSENT ->
       printf("the client hears that node %d has extended the hold\n", n);
       confirmed[n] = max(confirmed[n], answer[n]);
       seen[n] = (repaired[n] && !seen[n] -> now_ : seen[n]);
       put[n] = put[n] && BREAK == LATE_PUTS
    :: else ->
       printf("the client hears that node %d has it no more, and puts it back\n", n);
       confirmed[n] = (BREAK == ABSENT_COUNTS -> confirmed[n] : 0);
       repaired[n] = BREAK != ABSENT_COUNTS; seen[n] = 0; put[n] = true
    fi;
    answer[n] = 0;
    recount()
  }
}

inline forget(n) { d_step { until && answer[n] -> answer[n] = 0; printf("the answer of node %d gets lost\n", n) } }

/* grant: the node's first word is that it has granted the lock, and counts. It comes soon: it is assumed that nobody else
   has had the lock since the lease began. */
inline grant(n) {
  d_step {
    until && !theirs && hold[n] == ours && repaired[n] && !confirmed[n] && !seen[n] ->
    confirmed[n] = now_; repaired[n] = false; put[n] = false;
    printf("the client hears that node %d, too, has granted the lock\n", n);
    recount()
  }
}

inline repair(n) { d_step { put[n] && hold[n] == free -> hold[n] = ours; printf("the hold is put back on node %d\n", n) } }

inline lose(n) {
  d_step {
    hold[n] == ours && (LOSSES || !answer[n] && !confirmed[n]) ->
    hold[n] = free; printf("node %d loses the hold, or ends it\n", n)
  }
}

inline come(n) {
  d_step {
    hold[n] == free ->
    hold[n] = others; printf("others have node %d\n", n);
    theirs = (!theirs && (hold[0] == others) + (hold[1] == others) + (hold[2] == others) >= MAJORITY -> now_ : theirs)
  }
}

inline go(n) { d_step { hold[n] == others -> hold[n] = free; printf("others leave node %d\n", n) } }

proctype node(byte n) {
  do
  :: ran(n, true)
  :: ran(n, false)
  :: hear(n)
  :: forget(n)
  :: grant(n)
  :: repair(n)
  :: lose(n)
  :: come(n)
  :: go(n)
  od
}

inline tick() { d_step { until && now_ < MOMENTS -> now_++; printf("time goes on\n") } }

inline pass() {
  d_step {
    until && now_ > 1 ->
    printf("what was confirmed first passes\n");
    now_--; down(until, 0); down(theirs, 0); i = 0;
    do
    :: i < NODES ->
       down(confirmed[i], 0); down(seen[i], 1);
       answer[i] = (answer[i] == ABSENT || !answer[i] -> answer[i] : answer[i] - 1);
       i++
    :: else -> break
    od;
    i = 0
  }
}

proctype time() {
  do
  :: tick()
  :: pass()
  od
}

init {
  atomic {
    byte n;
    if /* the last node has not answered when the lease begins, and may still be about to grant the lock */
    :: hold[2] = free; confirmed[2] = 0; put[2] = true; repaired[2] = BREAK != UNHEARD_COUNTS
    :: skip
    fi;
    for (n : 0 .. NODES - 1) { run node(n) }
    run time();
    n = 0
  }
}
