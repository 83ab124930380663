package sim

import (
	"maps"
	"slices"
	"time"

	"github.com/redlatch/redlatch/redlatchtest/simserver"
)

// Keep says which data survives a crash.
type Keep int

const (
	KeepAll        Keep = iota // as with appendfsync always
	KeepReplicated             // all but the most recent writes; see [Node.SetReplicationLag]
	KeepNone                   // as without persistence
	KeepSaved                  // as with snapshots only; see [Node.Save]
)

// Crash stops the node. Its connections break, and it refuses new ones until Restart is called. It forgets its
// scripts, and its keys go on expiring.
func (n *Node) Crash(keep Keep) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.down {
		return
	}
	n.down = true
	n.incarnation++
	n.running.open()
	for _, s := range n.subscriptions {
		s.fail(errReset)
	}
	n.subscriptions = nil

	data, fault := n.survivingDataLocked(keep)
	n.cluster.record(fault, n)

	n.unreplicated = nil
	n.startEmptyLocked()
	data.restore(n.server, n.Clock.Now())
	n.server.AppendOnly = keep == KeepAll || keep == KeepReplicated
	n.server.KeysLoaded = len(n.server.Keys())
}

// survivingDataLocked returns the data that keep says, and the fault that a crash with that data amounts to.
func (n *Node) survivingDataLocked(keep Keep) (snapshot, Fault) {
	n.dropReplicatedLocked()
	switch {
	case keep == KeepNone:
		return snapshot{}, NodeLostAll
	case keep == KeepSaved:
		return n.saved, NodeLostRecent
	case keep == KeepReplicated && len(n.unreplicated) > 0:
		return n.unreplicated[0], NodeLostRecent
	default:
		return n.snapshotLocked(), NodeCrashed
	}
}

// FailOver replaces the node at once with its replica, which has been up for long, and has the data that keep says.
func (n *Node) FailOver(keep Keep) {
	predecessorID := n.Identity().ReplicationID
	n.Crash(keep)

	n.mu.Lock()
	defer n.mu.Unlock()
	n.down = false
	n.server.Started = n.Clock.Now().Add(-24 * time.Hour)
	n.server.Identity.PredecessorID = predecessorID
}

// TakeOverFrom promotes n, which must be empty, as a replica of primary that has the data that keep says. It does not
// affect primary.
func (n *Node) TakeOverFrom(primary *Node, keep Keep) {
	primary.mu.Lock()
	data, _ := primary.survivingDataLocked(keep)
	predecessorID := primary.server.Identity.ReplicationID
	primary.mu.Unlock()

	n.mu.Lock()
	defer n.mu.Unlock()
	n.server.Sync()
	data.restore(n.server, n.Clock.Now())
	n.server.Identity.PredecessorID = predecessorID
}

// GetFirstReplica changes the node's replication ID, as Redis does, unless the node has been a replica itself.
func (n *Node) GetFirstReplica() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if identity := &n.server.Identity; identity.PredecessorID == "" {
		identity.ReplicationID = "b" + identity.ReplicationID
	}
}

// Save takes the snapshot that Crash(KeepSaved) goes back to.
func (n *Node) Save() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.saved = n.snapshotLocked()
}

// Restart brings a crashed node back. For the given time, it replies that it is loading its data.
func (n *Node) Restart(loading time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.down {
		n.down = false
		n.server.Started = n.Clock.Now()
		n.loadingUntil = time.Now().Add(loading)
	}
}

// Down reports whether the node has crashed and has not been restarted.
func (n *Node) Down() bool {
	_, up := n.connect()
	return !up
}

// SetReplicationLag sets how long later writes take to reach the node's replica. The default is 0. WAIT blocks
// until they have arrived, and Crash(KeepReplicated) loses those that have not. That models both a failover and
// a server that syncs its log to disk only periodically.
func (n *Node) SetReplicationLag(lag time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.replicationLag = lag
}

// beginWriteLocked is called before the first write of each script.
func (n *Node) beginWriteLocked() {
	n.dropReplicatedLocked()
	if n.replicationLag == 0 && len(n.unreplicated) == 0 {
		return
	}

	before := n.snapshotLocked()
	before.obsoleteAt = time.Now().Add(max(n.replicationLag, n.backlogLocked()))
	n.unreplicated = append(n.unreplicated, before)
}

func (n *Node) dropReplicatedLocked() {
	now := time.Now()
	n.unreplicated = slices.DeleteFunc(n.unreplicated, func(s snapshot) bool { return !s.obsoleteAt.After(now) })
}

// backlogLocked returns how long the replica needs to receive all writes so far.
func (n *Node) backlogLocked() time.Duration {
	if len(n.unreplicated) == 0 {
		return 0
	}
	return time.Until(n.unreplicated[len(n.unreplicated)-1].obsoleteAt)
}

// waitForReplica implements WAIT.
func (n *Node) waitForReplica(timeout time.Duration) (acknowledged int) {
	n.mu.Lock()
	backlog := n.backlogLocked()
	n.mu.Unlock()

	time.Sleep(min(backlog, timeout))
	if backlog > timeout {
		return 0
	}
	return 1
}

// A snapshot is a copy of a node's data.
type snapshot struct {
	entries    []entry
	obsoleteAt time.Time // when the next write reaches the replica
}

// An entry is a key with its value, which is a string, a hash or a sorted set. Locks use no other types.
type entry struct {
	key       string
	value     any       // a string, a map[string]string or a map[string]float64
	expiresAt time.Time // on the node's clock; zero if the key has no TTL
}

func (n *Node) snapshotLocked() (s snapshot) {
	db := n.server
	db.Sync()
	for _, key := range db.Keys() {
		e := entry{key: key}
		if ttl := db.TTL(key); ttl > 0 {
			e.expiresAt = n.Clock.Now().Add(ttl)
		}

		switch db.Type(key) {
		case "string":
			e.value, _ = db.Get(key)
		case "zset":
			set, _ := db.SortedSet(key)
			e.value = maps.Clone(set) // the server keeps changing its own map
		case "hash":
			hash := map[string]string{}
			fields, _ := db.HKeys(key)
			for _, field := range fields {
				hash[field] = db.HGet(key, field)
			}
			e.value = hash
		}
		s.entries = append(s.entries, e)
	}
	return s
}

// restore copies the data to an empty server, whose clock shows now.
func (s snapshot) restore(db *simserver.Server, now time.Time) {
	for _, e := range s.entries {
		if !e.expiresAt.IsZero() && !e.expiresAt.After(now) {
			continue
		}

		switch value := e.value.(type) {
		case string:
			_ = db.Set(e.key, value) // only a key of another type would fail
		case map[string]float64:
			for member, score := range value {
				_, _ = db.ZAdd(e.key, score, member)
			}
		case map[string]string:
			for field, text := range value {
				db.HSet(e.key, field, text)
			}
		}
		if !e.expiresAt.IsZero() {
			db.SetTTL(e.key, e.expiresAt.Sub(now))
		}
	}
}
