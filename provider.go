package redlatch

import (
	"context"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/redlock"
	"github.com/redlatch/redlatch/semaphore"
)

// A Provider creates locks that share nodes, options, batches and subscriptions. A program usually has
// one. It is safe for concurrent use.
//
// Creating a lock does not contact the nodes, and is cheap enough to do for each request. Any string is a
// valid name.
type Provider struct{ client *core.Client }

// New returns a provider of locks on one Redis deployment, or on several independent ones of which a
// majority decides. It does not contact them. opts may be nil. Errors are as for [core.NewClient].
func New(opts *Options, nodes ...Scripter) (*Provider, error) {
	client, err := core.NewClient(opts, nodes...)
	if err != nil {
		return nil, err
	}
	return &Provider{client}, nil
}

// Mutex returns the mutex with the given name.
func (p *Provider) Mutex(name string) *Mutex { return redlock.NewMutex(p.client, name) }

// RWMutex returns the reader-writer lock with the given name. It is a different lock from the mutex with
// that name.
func (p *Provider) RWMutex(name string) *RWMutex { return redlock.NewRWMutex(p.client, name) }

// Semaphore returns the semaphore with the given name and number of permits. It uses only the provider's
// first node, so all processes that share it must list the same node first. It must not have the same
// name as a mutex. See [semaphore.New].
func (p *Provider) Semaphore(name string, limit int) (*Semaphore, error) {
	return semaphore.New(p.client, name, limit)
}

// Client returns the client that the provider's locks are built on, for packages such as owned.
func (p *Provider) Client() *core.Client { return p.client }

// pingLockName is the name of the lock that Ping reads. Readers never wait for each other.
const pingLockName = "redlatch:ping"

// Ping reports whether the provider can acquire locks right now, for use in a readiness probe. It acquires
// and releases a read lock named "redlatch:ping", so it also detects a read-only replica, a server at
// maxmemory and a missing permission. It succeeds if a majority of the nodes works. Semaphores also need the
// first node, which Ping does not check separately.
func (p *Provider) Ping(ctx context.Context) error {
	lease, err := p.RWMutex(pingLockName).TryRLock(ctx)
	if err != nil {
		return err
	}
	return lease.Release(ctx)
}

// Shutdown stops granting locks, waits until every lease has been released or ctx ends, and then closes the
// provider. See [core.Client.Shutdown].
func (p *Provider) Shutdown(ctx context.Context) error { return p.client.Shutdown(ctx) }

// Close ends all waiting calls and all leases, and releases their locks. A lock that [Do] is using is released
// when its function returns, and any other lock with a fixed TTL is left to expire. Close leaves the Redis
// clients open. See [core.Client.Close].
func (p *Provider) Close() error { return p.client.Close() }
