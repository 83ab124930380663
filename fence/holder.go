package fence

import (
	"context"
	"errors"
	"fmt"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/failure"
)

// A Holder is a [*core.Lease], or the result of [Token]. The lease of redlatch.LockAll stands for all its members.
// Readers and permits are refused with [core.ErrInvalid], because they do not keep other holders out.
//
// Do not present a lease after you have released it. The next holder might get the same token or a lower one.
//
// A type of your own may embed a *Lease, but must override none of its methods. Any other wrapper hides from this
// package which locks the lease stands for, and updates can then be lost without an error.
type Holder interface {
	Name() string
	Token() int64
}

// Token returns a Holder for a token that comes without a lease, such as an owned lock's or REDLATCH_TOKEN. The token
// must be positive, and name is the lock's name without the KeyPrefix.
//
// For data that belongs to one slot of a semaphore, pass the permit's token, and add its slot to the name.
func Token(name string, token int64) Holder { return lockToken{name, token} }

// A lockToken is one lock and its holder's token. It has one row in the table.
type lockToken struct {
	name  string
	token int64
}

func (l lockToken) Name() string { return l.name }
func (l lockToken) Token() int64 { return l.token }

// wrap adds the lock's name and token to err.
func (l lockToken) wrap(err error) error {
	return fmt.Errorf("lock %q, token %d: %w", l.name, l.token, err)
}

// A leaseHolder is a [*core.Lease], or an application's type that embeds one.
type leaseHolder interface {
	Holder
	Context() context.Context
	Slot() int
	Members() []*core.Lease
}

// locksOf returns the locks that holder stands for, or the reason why it cannot be presented.
func locksOf(holder Holder) ([]lockToken, error) {
	if holder == nil {
		return nil, errors.New("the holder is nil")
	}

	if lease, ok := holder.(leaseHolder); ok {
		// Check for an empty lease first, because its other methods panic.
		if errors.Is(context.Cause(lease.Context()), failure.ErrEmptyLease) {
			return nil, failure.ErrEmptyLease
		}
		if lease.Slot() >= 0 {
			return nil, fmt.Errorf("a permit of %q does not keep other holders out; use a mutex", lease.Name())
		}
		if members := lease.Members(); len(members) > 0 {
			return locksOfMembers(members)
		}
	}

	lock := lockToken{holder.Name(), holder.Token()}
	if lock.token <= 0 {
		return nil, fmt.Errorf("the token of %q is %d, but must be positive; readers have none", lock.name, lock.token)
	}
	return []lockToken{lock}, nil
}

func locksOfMembers(members []*core.Lease) ([]lockToken, error) {
	var all []lockToken
	for _, member := range members {
		locks, err := locksOf(member)
		if err != nil {
			return nil, fmt.Errorf("present only those Members of LockAll that are mutexes or writers: %w", err)
		}
		all = append(all, locks...)
	}
	return all, nil
}
