/* A semaphore of two permits on its one node, for three clients: never do more than two have one.
 *
 * Here, too, a node ends a hold at any moment after its claim's deadline, and scripts of claims that are over
 * may run later, for nobody.
 */
#define MAJORITY_OF_PERMITS 1 /* three nodes have two permits each, and two nodes are enough */
#define ENDS_TOO_SOON 2       /* the validity counts from the answer */
#ifndef BREAK
#define BREAK 0
#endif

#define CLIENTS 3
#define PERMITS 2
#define NODES (BREAK == MAJORITY_OF_PERMITS -> 3 : 1)
#define MAJORITY (BREAK == MAJORITY_OF_PERMITS -> 2 : 1)

typedef Node {
  bool permit[CLIENTS];       /* who has one */
  byte nobodys                /* permits of claims that are over */
};
Node node[3];

byte grants[CLIENTS];         /* how many nodes have granted */
bool has[CLIENTS];            /* a permit, until the deadline */
byte i;

#define count(n) (node[n].permit[0] + node[n].permit[1] + node[n].permit[2] + node[n].nobodys)

inline leave(c) {
  i = 0;
  do
  :: i < 3 -> node[i].nobodys = node[i].nobodys + node[i].permit[c]; node[i].permit[c] = false; i++
  :: else -> break
  od;
  i = 0; grants[c] = 0; has[c] = false;
  printf("client %d is over\n", c)
}

proctype scripts(byte c, n) {
  do
  :: d_step {
       !has[c] && n < NODES && !node[n].permit[c] && count(n) < PERMITS ->
       node[n].permit[c] = true; grants[c]++;
       printf("node %d grants client %d a permit\n", n, c)
     }
  :: d_step { BREAK == ENDS_TOO_SOON && node[n].permit[c] -> node[n].permit[c] = false; printf("node %d ends the permit of client %d\n", n, c) }
  od
}

proctype client(byte c) {
  do
  :: d_step {
       !has[c] && grants[c] >= MAJORITY ->
       has[c] = true; printf("client %d has a permit\n", c);
       assert(has[0] + has[1] + has[2] <= PERMITS)
     }
  :: d_step { grants[c] -> leave(c) }
  od
}

proctype remains(byte n) {
  do
  :: d_step { n < NODES && count(n) < PERMITS -> node[n].nobodys++; printf("node %d grants a permit to a late script\n", n) }
  :: d_step { node[n].nobodys > 0 -> node[n].nobodys--; printf("node %d ends a permit of nobody\n", n) }
  od
}

init {
  atomic {
    byte c, n;
    for (n : 0 .. 2) {
      run remains(n);
      for (c : 0 .. CLIENTS - 1) { run scripts(c, n) }
    }
    for (c : 0 .. CLIENTS - 1) { run client(c) }
    c = 0; n = 0
  }
}
