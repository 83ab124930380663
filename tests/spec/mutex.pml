/* A mutex on three nodes.
 *
 * Claims: two leases are never live at once, and each lease's fencing token is higher than the last.
 * Both hold even if nodes restart without their data, provided that the restart guard is on.
 *
 * There are no clocks. A client "trusts" a node's reply until its validity runs out, which may happen
 * at any step. The node may drop the lock at any step after that, and never before.
 */
#define MINORITY_IS_ENOUGH 1  /* one node out of three counts as a quorum */
#define FAILURE_COUNTS 2      /* a node that has not replied counts as a grant */
#define TRUSTED_TOO_LONG 3    /* validity counts from the reply, or has no allowance for drift */
#define NO_FINAL_CHECK 4      /* validity is not checked again after the token has been stored */
#define TOKEN_NOT_STORED 5    /* the lease starts before its token is stored on a majority */
#define NO_RESTART_GUARD 6    /* a node grants the lock right after losing its data */
#define NO_CLOCK_FLOOR 7      /* tokens start from zero on a node that has lost its data */
#ifndef BUG
#define BUG 0
#endif

#define NODES 3
#define CLIENTS 2
#define MAX_TOKEN 3
#define QUORUM (BUG == MINORITY_IS_ENOUGH -> 1 : 2)

#define FREE 0                /* clients are numbered from 1 */
#define bit(n) (1 << (n))
#define count(set) ((set & 1) + (set >> 1 & 1) + (set >> 2 & 1))

/* The nodes. */
byte holder[NODES];
byte lastToken[NODES];
byte forgotten[NODES];        /* whose lock the node lost in a restart; the guard outlasts it */
byte clock;                   /* at least as high as any token that was issued */

/* The clients. */
mtype = { acquiring, storing, holding, done };
mtype phase[CLIENTS + 1] = acquiring;
byte trusted[CLIENTS + 1];    /* the nodes whose grant or extension is still valid */
byte stored[CLIENTS + 1];     /* the nodes that are known to have the client's token */
byte token[CLIENTS + 1];

byte previousLeaseToken;

#define canGrant(c, n) \
  ((holder[n] == FREE || holder[n] == c) && forgotten[n] == FREE && lastToken[n] < MAX_TOKEN)

inline grant(c, n) {
  holder[n] = c;
  lastToken[n]++;
  clock = (lastToken[n] > clock -> lastToken[n] : clock)
}

/* Everything that can happen between one client and one node. */
proctype Link(byte c, n) {
  do
  :: d_step { /* acquire.lua runs, and the client counts the reply */
       phase[c] == acquiring && canGrant(c, n) && !(trusted[c] & bit(n)) ->
       grant(c, n);
       trusted[c] = trusted[c] | bit(n);
       if
       :: lastToken[n] > token[c] -> token[c] = lastToken[n]; stored[c] = bit(n)
       :: lastToken[n] == token[c] -> stored[c] = stored[c] | bit(n)
       :: else
       fi;
       printf("node %d grants client %d the lock with token %d\n", n, c, lastToken[n])
     }
  :: d_step { /* acquire.lua runs late, twice or as a repair, and the reply is not counted */
       canGrant(c, n) ->
       grant(c, n);
       printf("node %d runs a request of client %d whose reply is not counted\n", n, c)
     }
  :: d_step { /* extend.lua */
       (phase[c] == storing || phase[c] == holding) && holder[n] == c ->
       lastToken[n] = (token[c] > lastToken[n] -> token[c] : lastToken[n]);
       stored[c] = stored[c] | bit(n);
       trusted[c] = (phase[c] == holding -> trusted[c] | bit(n) : trusted[c]);
       printf("node %d extends the lock of client %d and stores its token\n", n, c)
     }
  :: d_step {
       BUG == FAILURE_COUNTS && phase[c] == acquiring && token[c] > 0 ->
       trusted[c] = trusted[c] | bit(n);
       stored[c] = stored[c] | bit(n);
       printf("client %d counts node %d without a reply\n", c, n)
     }
  :: d_step {
       trusted[c] & bit(n) ->
       trusted[c] = trusted[c] & ~bit(n);
       if
       :: phase[c] == holding && count(trusted[c]) < QUORUM -> phase[c] = done
       :: else
       fi;
       printf("client %d stops trusting node %d\n", c, n)
     }
  :: d_step { /* the TTL runs out, or release.lua runs */
       holder[n] == c && (!(trusted[c] & bit(n)) || BUG == TRUSTED_TOO_LONG) ->
       holder[n] = FREE;
       printf("node %d drops the lock of client %d\n", n, c)
     }
  :: d_step {
       holder[n] == c && forgotten[n] == FREE ->
       holder[n] = FREE;
       forgotten[n] = (BUG == NO_RESTART_GUARD -> FREE : c);
       lastToken[n] = (BUG == NO_CLOCK_FLOOR -> 0 : clock);
       printf("node %d restarts without its data\n", n)
     }
  :: d_step {
       forgotten[n] == c && !(trusted[c] & bit(n)) ->
       forgotten[n] = FREE;
       lastToken[n] = (BUG == NO_CLOCK_FLOOR -> 0 : clock);
       printf("the restart guard of node %d ends\n", n)
     }
  od
}

proctype Client(byte c) {
  do
  :: d_step { phase[c] == acquiring && count(trusted[c]) >= QUORUM -> phase[c] = storing }
  :: d_step {
       phase[c] == storing &&
       (count(stored[c]) >= QUORUM || BUG == TOKEN_NOT_STORED) &&
       (count(trusted[c]) >= QUORUM || BUG == NO_FINAL_CHECK) ->
       printf("client %d gets a lease with token %d\n", c, token[c]);
       assert(phase[3 - c] != holding);
       assert(token[c] > previousLeaseToken);
       phase[c] = holding;
       previousLeaseToken = token[c]
     }
  :: d_step { /* the lease ends before the release is sent */
       phase[c] != done ->
       phase[c] = done;
       trusted[c] = 0; stored[c] = 0; token[c] = 0;
       printf("client %d releases the lock, or gives up\n", c)
     }
  od
}

init {
  byte c, n;
  atomic {
    for (c : 1 .. CLIENTS) {
      run Client(c);
      for (n : 0 .. NODES - 1) { run Link(c, n) }
    }
  }
}
