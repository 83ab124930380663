/* Readers and a writer on three nodes, with nodes that get their entries back: no writer has the lock beside
 * anybody else.
 *
 * Each client wants to read or to write, each time anew. A node may end an entry at any moment after what it
 * confirmed to the client has passed, and not before; the entry may stay stored for a while after its end.
 * Scripts of attempts that are over may still run at any time, in the name of nobody.
 */
#define READER_LOOKS_AWAY 1   /* a reader does not look for the writer */
#define WRITER_LOOKS_AWAY 2   /* a writer does not look for the readers */
#define REPAIR_LOOKS_AWAY 3   /* repair does not look for the other kind */
#define EXTENDS_ENDED 4       /* an entry is extended whose end has passed */
#define HALF_IS_ENOUGH 5      /* half of the nodes count as a majority */
#ifndef BREAK
#define BREAK 0
#endif

#ifndef CLIENTS
#define CLIENTS 2
#endif
#define NODES 3
#define MAJORITY (BREAK == HALF_IS_ENOUGH -> 1 : 2)

mtype = { none, ended, live };
mtype = { idle, asking, claiming };
mtype phase[CLIENTS] = idle;
bool writer[CLIENTS];         /* what the client wants; else it reads */

typedef Entry {
  mtype is = none;
  bool counts;                /* what the node confirmed has not passed */
  bool repaired               /* the client has been told that it was gone, and puts it back */
};
typedef Node {
  Entry entry[CLIENTS];
  bool reader, writer         /* entries of attempts that are over */
};
Node node[NODES];

#define our node[n].entry[c]
#define standing (our.is == live || BREAK == EXTENDS_ENDED && our.is == ended)
#define majority(c) (node[0].entry[c].counts + node[1].entry[c].counts + node[2].entry[c].counts >= MAJORITY)

byte i;
bool room;

/* look says whether a node has room for one that writes or reads; away: it does not look for the other kind. */
#define clash(one, other, away) (one && other || one != other && !(away))
inline look(c, n, writes, away) {
  room = !(node[n].writer && clash(true, writes, away)) && !(node[n].reader && clash(false, writes, away)); i = 0;
  do
  :: i < CLIENTS -> room = room && !(i != c && node[n].entry[i].is == live && clash(writer[i], writes, away)); i++
  :: else -> break
  od;
  i = 0
}

inline leave(c) {
  i = 0;
  do
  :: i < NODES ->
     node[i].writer = node[i].writer || node[i].entry[c].is == live && writer[c];
     node[i].reader = node[i].reader || node[i].entry[c].is == live && !writer[c];
     node[i].entry[c].is = none; node[i].entry[c].counts = false; node[i].entry[c].repaired = false;
     i++
  :: else -> break
  od;
  i = 0; phase[c] = idle; writer[c] = false;
  printf("client %d is over\n", c)
}

inline acquire(c, n, heard) {
  d_step {
    phase[c] != idle ->
    look(c, n, writer[c], BREAK == (writer[c] -> WRITER_LOOKS_AWAY : READER_LOOKS_AWAY));
    if
    :: room -> our.is = live; our.counts = our.counts || heard; printf("node %d grants client %d the lock\n", n, c)
    :: else
    fi;
    room = false
  }
}

inline extend(c, n) {
  d_step {
    phase[c] == claiming && standing && !our.repaired ->
    our.is = live; our.counts = true; printf("node %d extends client %d\n", n, c)
  }
}

inline miss(c, n) {
  d_step {
    phase[c] == claiming && !standing && !our.repaired ->
    our.repaired = true; printf("node %d has not client %d, who is to be put back\n", n, c)
  }
}

inline repair(c, n) {
  d_step {
    our.repaired && our.is != live ->
    look(c, n, writer[c], BREAK == REPAIR_LOOKS_AWAY);
    if
    :: room -> our.is = live; printf("client %d is put back on node %d\n", c, n)
    :: else
    fi;
    room = false
  }
}

/* prove: the others have had the lock meanwhile, so the node counts again. */
inline prove(c, n) { d_step { our.repaired && our.is == live && majority(c) -> our.repaired = false } }

inline pass(c, n) {
  d_step {
    our.counts ->
    our.counts = false; printf("what node %d confirmed to client %d passes\n", n, c);
    if
    :: phase[c] == claiming && !majority(c) -> leave(c)
    :: else
    fi
  }
}

inline end(c, n) {
  d_step {
    our.is == live && !our.counts ->
    our.is = ended; printf("the entry of client %d on node %d ends\n", c, n)
  }
}

proctype scripts(byte c, n) {
  do
  :: acquire(c, n, true)
  :: acquire(c, n, false)
  :: extend(c, n)
  :: miss(c, n)
  :: repair(c, n)
  :: prove(c, n)
  :: pass(c, n)
  :: end(c, n)
  :: d_step { our.is == ended -> our.is = none }
  od
}

inline want(c, writes) { d_step { phase[c] == idle -> phase[c] = asking; writer[c] = writes } }

inline claim(c) {
  d_step {
    phase[c] == asking && majority(c) ->
    if
    :: writer[c] -> printf("client %d has the lock to write\n", c)
    :: else -> printf("client %d has the lock to read\n", c)
    fi;
    phase[c] = claiming; i = 0;
    do
    :: i < CLIENTS -> assert(i == c || phase[i] != claiming || !writer[i] && !writer[c]); i++
    :: else -> break
    od;
    i = 0
  }
}

proctype client(byte c) {
  do
  :: want(c, true)
  :: want(c, false)
  :: claim(c)
  :: d_step { phase[c] != idle -> leave(c) }
  od
}

/* late is an acquire or a repair of an attempt that is over. */
inline late(n, writes, kind) { d_step { !kind -> look(CLIENTS, n, writes, false); kind = room; room = false } }

proctype remains(byte n) {
  do
  :: late(n, true, node[n].writer)
  :: late(n, false, node[n].reader)
  :: d_step { node[n].writer -> node[n].writer = false; printf("node %d has nobody's writer no more\n", n) }
  :: d_step { node[n].reader -> node[n].reader = false; printf("node %d has nobody's reader no more\n", n) }
  od
}

init {
  atomic {
    byte c, n;
    for (n : 0 .. NODES - 1) {
      run remains(n);
      for (c : 0 .. CLIENTS - 1) { run scripts(c, n) }
    }
    for (c : 0 .. CLIENTS - 1) { run client(c) }
    c = 0; n = 0
  }
}
