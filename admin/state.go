package admin

import "time"

// A State is a snapshot of a lock's holders and waiters. Its JSON form omits unknown times.
type State struct {
	Name string `json:"name"`
	Type string `json:"type"` // "mutex", "rw" or "semaphore"; an owned lock is a mutex

	// Held reports whether any holder has a quorum, even one that is Revoked or Released. A semaphore that is
	// held may still have free permits.
	Held bool `json:"held"`

	Holders []Holder `json:"holders"`         // includes those without a quorum; sorted by Nodes, highest first
	Waiters []Waiter `json:"waiters"`         // in the order of the queue, except that Notified waiters come first
	Limit   int      `json:"limit,omitempty"` // a semaphore's limit, according to the client that acquired it last

	Nodes int   `json:"nodes"` // how many nodes replied; at least a majority
	Err   error `json:"-"`     // the failures of the other nodes, or nil
}

// A Holder is an ID that holds the lock on at least one node.
type Holder struct {
	ID      string `json:"id"`                // as stored on the nodes; pass it to [Revoke]
	Label   string `json:"label,omitempty"`   // the holder's Options.Label
	Owner   string `json:"owner,omitempty"`   // set if it is an owned lock; then Label is that of the acquiring process
	Foreign bool   `json:"foreign,omitempty"` // it belongs to another library, so little is known about it
	Shared  bool   `json:"shared,omitempty"`  // it is a reader

	// Revoked and Released report that the lease is over, although the lock is not free yet. A revoked lease
	// keeps others out until it is released or expires, and a released one until its minimum hold time ends.
	Revoked  bool `json:"revoked,omitempty"`
	Released bool `json:"released,omitempty"`

	Permits int `json:"permits,omitempty"` // how many of a semaphore's permits it holds
	Slot    int `json:"slot"`              // its slot in a semaphore, or -1

	// Token is the holder's fencing token, for a mutex or a write lock. A process may reserve a range of tokens
	// to pass the lock between its goroutines. Token is then the end of that range, and the current lease's
	// token may be lower.
	Token int64     `json:"token,omitempty"`
	Since time.Time `json:"since,omitzero"` // when Token was issued; zero if there is none
	Until time.Time `json:"until,omitzero"` // when the lock expires unless it is extended; zero if it never does

	Nodes int `json:"nodes"` // on how many nodes it holds the lock

	// HasQuorum reports whether Nodes, plus the nodes that did not reply, make a majority. A holder without a
	// quorum is an attempt in progress, or a leftover on a node that missed its release.
	HasQuorum bool `json:"has_quorum"`
}

// A Waiter is an entry in a lock's queue. One entry may stand for many goroutines of a process.
type Waiter struct {
	ID       string    `json:"id"`
	Label    string    `json:"label,omitempty"`    // the waiter's Options.Label
	Shared   bool      `json:"shared,omitempty"`   // it wants a read lock or a semaphore's permits
	Notified bool      `json:"notified,omitempty"` // its turn has come, and the lock is reserved for it
	Since    time.Time `json:"since"`
}
