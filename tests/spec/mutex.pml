/* A mutex on three nodes: nobody claims it beside another, and tokens increase.
 *
 * Time is order: a node ends a hold by its TTL at any moment after the deadline of its claim, and never
 * before. Messages are late, lost or repeated at will: a script may run on its node at any time after it was
 * sent, again and again, and its answer may get lost. A client may stop at any step, for good or for a while.
 *
 * There is no bound on attempts or tokens. An attempt that is over leaves its number to the client's next
 * one, and what may still be done in its name is done by GONE. Of the tokens the order alone counts: tidy
 * renumbers them.
 *
 * Also with -DRESTARTS=0.
 */
#define HALF_IS_ENOUGH 1      /* half of the nodes count as a majority */
#define SILENCE_GRANTS 2      /* a node that has not answered counts */
#define ENDS_TOO_SOON 3       /* the validity counts from the answer; no drift; an undo of an attempt that won; an owner that is kept */
#define NO_LAST_LOOK 4        /* the validity is not looked at after the write-back */
#define NOT_WRITTEN_BACK 5    /* the highest token is handed out before it stands on a majority */
#define UNGUARDED 6           /* nodes restart without data and without the restart guard */
#define TIME_IS_NO_FLOOR 7    /* tokens begin anew where the counter was lost */
#ifndef BREAK
#define BREAK 0
#endif

#ifndef RESTARTS              /* nodes restart without data, under the restart guard */
#define RESTARTS 1
#endif
#ifndef CLIENTS
#define CLIENTS 2
#endif
#define NODES 3
#define MAJORITY (BREAK == HALF_IS_ENOUGH -> 1 : 2)

#define FREE 0                /* the clients are 1 to CLIENTS */
#define GONE (CLIENTS + 1)
byte hold[NODES];             /* who has the lock, for the node */
byte forgot[NODES];           /* whose hold the node has lost: until that one is over, the guard stands */

mtype = { asking, settled, claiming };
mtype phase[CLIENTS + 1] = asking;
byte grants[CLIENTS + 1];     /* the nodes that have granted, one bit each */
byte stored[CLIENTS + 1];     /* the nodes that are known to have the token */

#define VALUES (NODES + CLIENTS + 1)
byte value[VALUES];           /* all tokens: the counters, the clients', and the last that was claimed */
#define counter(n) value[n]
#define token(c) value[NODES + c - 1]
#define last value[VALUES - 1]

#define bit(n) (1 << (n))
#define many(set) ((set & 1) + (set >> 1 & 1) + (set >> 2 & 1))

byte i, rank, top;
bool used;

/* mint raises a node's counter as little as it can: to the next token that stands elsewhere, or between that
   and its own. A script that runs again takes it farther. */
inline mint(n, known) {
  rank = counter(n) + 1; i = 0;
  do
  :: i < VALUES -> value[i] = (value[i] >= rank && !known -> value[i] + 1 : value[i]); i++
  :: else -> break
  od;
  counter(n) = rank
}

/* tidy renumbers the tokens from 1 on, in their order. */
inline tidy() {
  rank = 1; top = VALUES + 1;
  do
  :: rank < top ->
     used = false; i = 0;
     do
     :: i < VALUES -> used = used || value[i] == rank; i++
     :: else -> break
     od;
     if
     :: used -> rank++
     :: else ->
        top--; i = 0;
        do
        :: i < VALUES -> value[i] = (value[i] > rank -> value[i] - 1 : value[i]); i++
        :: else -> break
        od
     fi
  :: else -> break
  od;
  rank = 0; i = 0; top = 0; used = false
}

/* leave ends an attempt or a lease: what it has left on the nodes may go at any time. */
inline leave(c) {
  i = 0;
  do
  :: i < NODES ->
     hold[i] = (hold[i] == c -> GONE : hold[i]);
     forgot[i] = (forgot[i] == c -> 0 : forgot[i]);
     i++
  :: else -> break
  od;
  i = 0;
  if
  :: BREAK == NO_LAST_LOOK && phase[c] == settled
  :: else -> phase[c] = asking; grants[c] = 0; stored[c] = 0; token(c) = 0; printf("client %d is over\n", c)
  fi
}

/* acquire runs on node n for client c, who hears of it or not. */
inline acquire(c, n, known, heard) {
  d_step {
    (hold[n] == FREE || hold[n] == c) && !forgot[n] && !(heard && grants[c] & bit(n)) ->
    hold[n] = c;
    mint(n, known);
    if
    :: heard ->
       printf("node %d grants client %d the lock\n", n, c);
       grants[c] = grants[c] | bit(n);
       if
       :: phase[c] == asking && counter(n) > token(c) -> token(c) = counter(n); stored[c] = bit(n)
       :: else -> stored[c] = (counter(n) >= token(c) -> stored[c] | bit(n) : stored[c])
       fi
    :: else -> printf("node %d grants client %d the lock, but the answer gets lost\n", n, c)
    fi;
    tidy()
  }
}

/* extend writes the token back. */
inline extend(c, n, heard) {
  d_step {
    phase[c] != asking && hold[n] == c ->
    counter(n) = (counter(n) < token(c) -> token(c) : counter(n));
    if
    :: heard ->
       printf("node %d extends the hold of client %d, whose token it has\n", n, c);
       grants[c] = grants[c] | bit(n); stored[c] = stored[c] | bit(n)
    :: else
    fi;
    tidy()
  }
}

/* hear: the answer to acquire comes when the client has settled for its token. */
inline hear(c, n) {
  d_step {
    phase[c] != asking && hold[n] == c && !(grants[c] & bit(n)) ->
    grants[c] = grants[c] | bit(n); stored[c] = (counter(n) >= token(c) -> stored[c] | bit(n) : stored[c]);
    printf("client %d hears late that node %d has granted it the lock\n", c, n)
  }
}

/* repair puts a hold back. What that shows where nodes lose their data is in extension.pml. */
inline repair(c, n) {
  d_step {
    phase[c] == claiming && hold[n] == FREE && !RESTARTS ->
    hold[n] = c; counter(n) = (counter(n) < token(c) -> token(c) : counter(n));
    printf("client %d is put back on node %d\n", c, n);
    tidy()
  }
}

/* pass: what a node has confirmed is worth something for an Expiry. Then the client counts on the others. */
inline pass(c, n) {
  d_step {
    grants[c] & bit(n) ->
    printf("what node %d has confirmed to client %d passes\n", n, c);
    grants[c] = grants[c] & ~bit(n); stored[c] = stored[c] & ~bit(n);
    if
    :: phase[c] != asking && many(grants[c]) < MAJORITY -> leave(c)
    :: else
    fi;
    tidy()
  }
}

inline end(c, n) {
  d_step {
    hold[n] == c && (c == GONE || !(grants[c] & bit(n)) || BREAK == ENDS_TOO_SOON) ->
    hold[n] = FREE; printf("node %d is free\n", n)
  }
}

proctype scripts(byte c, n) {
  do
  :: acquire(c, n, true, true)
  :: acquire(c, n, true, false)
  :: acquire(c, n, false, true)
  :: acquire(c, n, false, false)
  :: extend(c, n, true)
  :: extend(c, n, false)
  :: d_step {
       BREAK == SILENCE_GRANTS && !(grants[c] & bit(n)) ->
       grants[c] = grants[c] | bit(n); stored[c] = stored[c] | bit(n); printf("client %d counts node %d\n", c, n)
     }
  :: hear(c, n)
  :: repair(c, n)
  :: pass(c, n)
  :: end(c, n)
  od
}

/* claim begins where a majority has the token and the deadline has not passed. */
inline claim(c) {
  d_step {
    phase[c] == settled && (many(stored[c]) >= MAJORITY || BREAK == NOT_WRITTEN_BACK) ->
    printf("client %d has the lock with token %d; the last one was %d\n", c, token(c), last);
    phase[c] = claiming; i = 1;
    do
    :: i <= CLIENTS -> assert(i == c || phase[i] != claiming); i++
    :: else -> break
    od;
    assert(token(c) > last);
    last = token(c);
    tidy()
  }
}

/* settle takes the highest token that a majority has answered. */
inline settle(c) { d_step { phase[c] == asking && many(grants[c]) >= MAJORITY -> phase[c] = settled } }

/* over: the attempt fails, the lock is given back, or the deadline passes. */
inline over(c) {
  d_step {
    leave(c);
    tidy()
  }
}

proctype client(byte c) {
  do
  :: settle(c)
  :: claim(c)
  :: over(c)
  od
}

/* late is an acquire of an attempt that is over. */
inline late(n, known) {
  d_step {
    hold[n] == FREE && !forgot[n] ->
    hold[n] = GONE; mint(n, known); tidy(); printf("node %d serves a late script, and holds the lock for nobody\n", n)
  }
}

/* What befalls a node, and what attempts that are over have left there. */
proctype node(byte n) {
  do
  :: late(n, true)
  :: late(n, false)
  :: end(GONE, n)
  :: d_step {
       RESTARTS && hold[n] != FREE && !forgot[n] ->
       forgot[n] = (hold[n] == GONE || BREAK == UNGUARDED -> 0 : hold[n]);
       hold[n] = FREE;
       i = 0; counter(n) = 0;
       do
       :: i < VALUES -> counter(n) = (value[i] > counter(n) && BREAK != TIME_IS_NO_FLOOR -> value[i] : counter(n)); i++
       :: else -> break
       od;
       printf("node %d restarts without data\n", n);
       tidy()
     }
  od
}

init {
  atomic {
    byte c, n;
    for (n : 0 .. NODES - 1) {
      run node(n);
      for (c : 1 .. CLIENTS) { run scripts(c, n) }
    }
    for (c : 1 .. CLIENTS) { run client(c) }
    c = 0; n = 0
  }
}
