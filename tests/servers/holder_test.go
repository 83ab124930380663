package servers_test

import (
	"testing"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/internal/testkit/want"
)

const (
	holderTTL     = 2 * waitLimit // of the locks that are not extended automatically
	holderOwner   = "pipeline-4711"
	holderPermits = 3
)

// A holder is a process that holds every kind of lock while a test replaces the primary.
type holder struct {
	provider *redlatch.Provider
	prefix   string

	extended []*redlatch.Lease // automatically
	fixed    *redlatch.Lease
	owned    *redlatch.OwnedLock
}

// holdEveryKind acquires locks whose names start with prefix. The provider must have the default Expiry.
func holdEveryKind(t *testing.T, p *redlatch.Provider, prefix string) *holder {
	t.Helper()
	h := &holder{
		provider: p,
		prefix:   prefix,
		extended: append(lockEachKind(t, p, prefix),
			mustLock(t, p.Semaphore(prefix+"/weighted", holderPermits).LockerN(holderPermits-1))),
		fixed: mustLock(t, p.Mutex(prefix+"/fixed").With(redlatch.LockOptions{TTL: holderTTL})),
		owned: p.OwnedLock(prefix + "/owned"),
	}
	_, err := h.owned.Acquire(testContext(t), holderOwner, holderTTL, nil)
	want.NoError(t, err)
	return h
}

// mustStillHold checks that each lock can be extended and excludes rival, and that new locks work.
func (h *holder) mustStillHold(t *testing.T, rival *redlatch.Provider) {
	t.Helper()
	awaitExtension(t, h.extended...)
	want.NoError(t, h.fixed.Extend(testContext(t), holderTTL))
	_, err := h.owned.Renew(testContext(t), holderOwner, holderTTL)
	want.NoError(t, err)

	for _, kind := range lockKinds {
		mustBeRefused(t, kind.new(rival, h.prefix+"/"+kind.name))
	}
	mustBeRefused(t, rival.RWMutex(h.prefix+"/reader"))
	mustBeRefused(t, rival.Semaphore(h.prefix+"/weighted", holderPermits).LockerN(2))
	mustBeRefused(t, rival.Mutex(h.fixed.Name()))
	mustBeRefused(t, rival.Mutex(h.owned.Name()))

	h.extended = append(h.extended, mustLock(t, redlatch.WaitForReady(h.provider.Mutex(h.prefix+"/free"))))
}

func (h *holder) mustRelease(t *testing.T) {
	t.Helper()
	mustRelease(t, h.extended...)
	mustRelease(t, h.fixed)
	want.NoError(t, h.owned.Release(testContext(t), holderOwner))
}
