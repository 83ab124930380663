package cluster

import (
	"time"

	"github.com/redlatch/redlatch/observe"
)

// Options are a provider's, checked and with the defaults filled in.
type Options struct {
	Expiry, ExtensionCadence, MinValidity  time.Duration
	MinBusyWait, MaxBusyWait, RestartGuard time.Duration

	GrantByMessage   bool
	KeyPrefix, Label string
	Observer         func(observe.Event) // nil: there is none

	// Failure makes what users are told of a node's failure.
	Failure func(node int, addr string, err error) error
}

// Window returns the time that an attempt has, and a node to answer.
func (o *Options) Window() time.Duration { return o.Expiry - o.MinValidity }

// Drift returns what is taken off a time that nodes count, for clocks that do not run alike.
func Drift(d time.Duration) time.Duration { return d/100 + 2*time.Millisecond }
