package engine

import (
	"context"
)

// A Spec describes one way of holding a lock: a mutex, one side of a reader-writer lock, or some
// permits of a semaphore.
type Spec struct {
	// Type is "mutex", "rw", "semaphore" or "owned lock" for this module's locks. It appears in errors and events, and
	// locks of different types are never the same lock. The library does not test for a particular one.
	Type      string
	Kind      *Kind
	Algorithm Algorithm

	// Mode is all that the kind's rules learn about a holder, so it must encode any limit. Specs of one
	// kind that differ must have different modes. It must not be empty or contain a space.
	Mode string

	// ModeInID means that IDs start with Mode, so that the rules can tell holders apart. Mode must then consist of
	// the letters a to z, or the IDs are taken for those of another library.
	ModeInID bool

	// LabelInID means that IDs end in a label even if the process has none, so that the rules can tell them from UUIDs.
	LabelInID bool

	Fenced bool // holders get fencing tokens

	// Exclusive means that a holder keeps out all others, so that it can reserve tokens and pass the lock on within
	// its process. A holder of all of a semaphore's permits is not exclusive: a client with a higher limit can still
	// get a permit, and its token would be higher than the reserved ones.
	Exclusive bool

	// Capacity is how much room the lock has, and Weight how much of it one holder takes. A mutex has
	// 1 and 1, and a reader has a Weight of 0. They do not enforce anything, but decide how many of a
	// process's callers wait on the nodes at once, and how often they poll.
	Capacity, Weight int

	HasReaders bool // the lock has a read side, so several waiters may be served at once, even ahead of a writer
	HasPermits bool // the lock is a semaphore, whose holders each take some of its permits
	MayBeOwned bool // the lock may also be held as an owned lock, whose record is under another key

	// FirstNodeOnly restricts the lock to the engine's first node.
	FirstNodeOnly bool

	// HasProvisionalTTL means that the lock is granted with a short TTL, which its holder replaces at once.
	HasProvisionalTTL bool

	// NoRepair means that a held lock is not restored on the nodes that lack it.
	NoRepair bool

	// The holders are stored under the lock's name, as other libraries do, unless HoldersKey is set.
	// The lock's other keys are siblings of its name that start with KeyGroup. ExtraKey, if set,
	// names one more sibling, which must exist for as long as the lock is held.
	HoldersKey, KeyGroup, ExtraKey string

	// RivalKeys lists keys of another kind of lock that must not be held under the same name. Each is the suffix of a
	// sibling, or "" for the name itself. Only the script that acquires gets them; see isHeldAsRival in lua/prelude.lua.
	RivalKeys []string

	// ReadHolder, if not nil, asks the nodes who holds the lock, after each poll of the callers that wait for it. It
	// returns a refusal that describes the holder, or nil if none is known; see [Resource.Acquire].
	ReadHolder func(context.Context, *Resource) (refusal error)
}
