package core

import (
	"cmp"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/redlatch/redlatch/observe"
)

// Options configures all the locks of a provider or [Client]. A nil *Options and the zero value of
// each field select the defaults. A value that is out of range is rejected with [ErrInvalid].
type Options struct {
	// Expiry is how long a node keeps a lock that is not extended, and so how long others wait after
	// a holder crashes. It must be between 100 ms and one year. The default is 30 s.
	Expiry time.Duration

	// ExtensionCadence is the time between extensions of a lease. It may be at most 90% of Expiry.
	// The default is a third of Expiry.
	ExtensionCadence time.Duration

	// MinValidity is the least time for which a new lease is valid. If the nodes reply so slowly
	// that less is left, the attempt fails. It may be at most 90% of Expiry. The default is half of
	// Expiry.
	MinValidity time.Duration

	// Timeout is how long a node has to reply, including the time to connect. It counts from when
	// the call is sent, and does not apply to automatic extensions, which may take as long as the
	// lease has left. It must be at least 10 ms. The default is 3 s.
	Timeout time.Duration

	// MinBusyWait and MaxBusyWait bound the random delay between a waiter's polls. Polling only
	// covers for lost notifications; a waiter that cannot be notified polls about ten times a
	// second. The defaults are 10 ms and 800 ms.
	MinBusyWait, MaxBusyWait time.Duration

	// RestartGuard is for nodes that may lose data when they restart. Such a node grants nothing
	// until it has been up for this long, by which time every lock that it forgot has expired. The
	// Redis user needs the INFO command.
	//
	// All clients of a lock must use the same value. While a client with a guard is using the lock,
	// clients with another value or with none get [ErrInvalid]. It must be at least 7 s, and at least
	// the Expiry or TTL of every lock. The default is no guard.
	RestartGuard time.Duration

	// TokenRetention is how long the nodes remember a lock's last fencing token. Tokens follow the
	// servers' clocks, so they keep rising unless a clock is set back by more than this minus one
	// second. Each name whose token has been read takes about 200 bytes for that long. It must be at
	// least 2 s, and should be the same for all clients of a lock. The default is 5 s.
	TokenRetention time.Duration

	// MinReplicas is how many replicas of a node must acknowledge a grant or an extension before it
	// counts. That costs a round trip to the replicas. They have a quarter of Timeout to acknowledge each
	// request, and a call may need or queue behind several requests. If too few acknowledge, the call fails
	// with a [NodeError]. The adapter must be a [ReplicaWaiter]. The default is 0: do not wait.
	//
	// A failover can grant a lock twice unless the promoted replica has acknowledged it, so only the
	// number of all replicas rules that out. In return, nothing is granted or extended while any of
	// the servers is down, or after a failover until the old primary has become a replica.
	MinReplicas int

	// KeyPrefix is prepended to each lock's name to form its Redis key. The default is none.
	KeyPrefix string

	// Label identifies this process to operators, and is stored with each holder and waiter. It may
	// have up to 300 bytes of printable characters; "-" means no label. The default is the host name
	// and the process ID, as in "web-1/4711".
	Label string

	// Observer receives an event for everything that happens to calls, leases and nodes. See package
	// observe. The default is none.
	Observer func(observe.Event)
}

// LockOptions overrides [Options] for one lock. The zero value of each field selects the default.
type LockOptions struct {
	// TTL gives the lock a fixed lifetime. It is not extended automatically: the nodes free it after
	// TTL, and the lease's context ends just before. [Lease.Extend] sets a new TTL. It must be
	// between 10 ms and one year, and cannot be combined with Expiry or ExtensionCadence. The default
	// is to extend the lock until it is released.
	TTL time.Duration

	// Expiry, ExtensionCadence and MinValidity are as in [Options], and default to the values there.
	// If Expiry or TTL is set, the defaults of the other two are derived from it instead.
	Expiry, ExtensionCadence, MinValidity time.Duration
}

const (
	maxDuration    = 365 * 24 * time.Hour
	minTTL         = 10 * time.Millisecond
	maxLabelLength = 300 // the longest host name and a process ID
)

// withDefaults returns the options with their defaults filled in, or an error if any is out of range.
// It leaves the fields that belong to timing alone.
func (o Options) withDefaults() (Options, error) {
	o.Timeout = cmp.Or(o.Timeout, 3*time.Second)
	o.MaxBusyWait = cmp.Or(o.MaxBusyWait, max(800*time.Millisecond, o.MinBusyWait))
	o.MinBusyWait = cmp.Or(o.MinBusyWait, min(10*time.Millisecond, o.MaxBusyWait))
	o.TokenRetention = cmp.Or(o.TokenRetention, 5*time.Second)
	o.Label = cmp.Or(o.Label, defaultLabel())

	err := cmp.Or(
		checkRange("Options.Timeout", o.Timeout, 10*time.Millisecond, maxDuration),
		checkRange("Options.MaxBusyWait", o.MaxBusyWait, time.Nanosecond, maxDuration),
		checkRange("Options.MinBusyWait", o.MinBusyWait, time.Nanosecond, o.MaxBusyWait),
		checkRange("Options.TokenRetention", o.TokenRetention, 2*time.Second, maxDuration),
		checkLabel(o.Label),
	)
	if err == nil && o.RestartGuard != 0 {
		err = checkRange("Options.RestartGuard", o.RestartGuard, 7*time.Second, maxDuration)
	}
	if err == nil && o.MinReplicas < 0 {
		err = invalidf("Options.MinReplicas is %d; it must not be negative", o.MinReplicas)
	}
	return o, err
}

// timing is the validated form of LockOptions.
type timing struct {
	ttl         time.Duration // Expiry, or the fixed TTL
	cadence     time.Duration // 0 for a fixed TTL
	minValidity time.Duration

	ttlArg, stateTTLArg string // for lua/acquire.lua
}

func (t timing) isFixed() bool { return t.cadence == 0 }

// defaultTiming is the timing of a client whose options set none.
var defaultTiming = timingForExpiry(30 * time.Second)

func timingForExpiry(expiry time.Duration) timing {
	return timing{ttl: expiry, cadence: expiry / 3, minValidity: expiry / 2}
}

// override applies opts to t. Errors refer to the fields as members of structName.
func (t timing) override(opts LockOptions, structName string, client *Options) (timing, error) {
	var err error
	switch {
	case opts.TTL != 0:
		t = timing{ttl: opts.TTL, minValidity: opts.TTL / 2}
		err = checkRange(structName+".TTL", opts.TTL, minTTL, maxDuration)
	case opts.Expiry != 0:
		t = timingForExpiry(opts.Expiry)
		err = checkRange(structName+".Expiry", opts.Expiry, 100*time.Millisecond, maxDuration)
	}
	if t.isFixed() && (opts.Expiry != 0 || opts.ExtensionCadence != 0) {
		return t, invalidf("a lock with a fixed TTL cannot also have an Expiry or an ExtensionCadence")
	}

	limit := min(t.ttl/10*9, Validity(t.ttl))
	t.cadence = cmp.Or(opts.ExtensionCadence, t.cadence)
	t.minValidity = cmp.Or(opts.MinValidity, t.minValidity)
	t.ttlArg, t.stateTTLArg = formatMillis(t.ttl), formatMillis(t.ttl+client.TokenRetention)
	return t, cmp.Or(
		err,
		checkRange(structName+".ExtensionCadence", t.cadence, 0, limit),
		checkRange(structName+".MinValidity", t.minValidity, time.Nanosecond, limit),
		checkGuardCovers(client.RestartGuard, t.ttl),
	)
}

// Validity returns how long a lock with the given TTL may be trusted, counted from when its request
// was sent. The allowance for clock drift is the one in the RedLock specification.
func Validity(ttl time.Duration) time.Duration { return ttl - ttl/100 - 2*time.Millisecond }

func checkRange(name string, value, low, high time.Duration) error {
	switch {
	case value < low:
		return invalidf("%s is %v; it must be at least %v", name, value, low)
	case value > high:
		return invalidf("%s is %v; it must be at most %v", name, value, high)
	}
	return nil
}

func checkGuardCovers(restartGuard, ttl time.Duration) error {
	if restartGuard != 0 && restartGuard < ttl {
		return invalidf("Options.RestartGuard is %v; it must be at least the lock's Expiry or TTL, %v", restartGuard, ttl)
	}
	return nil
}

func checkLabel(label string) error {
	isUnprintable := func(r rune) bool { return !unicode.IsPrint(r) }
	switch {
	case len(label) > maxLabelLength:
		return invalidf("Options.Label has %d bytes; it may have at most %d", len(label), maxLabelLength)
	case !utf8.ValidString(label) || strings.ContainsFunc(label, isUnprintable):
		return invalidf("Options.Label is %q; it may contain only printable characters", label)
	}
	return nil
}

var defaultLabel = sync.OnceValue(func() string {
	host, _ := os.Hostname() // without a host name, the process ID is still useful
	host = strings.Map(func(r rune) rune {
		if r <= ' ' || r >= unicode.MaxASCII {
			return '_'
		}
		return r
	}, host)
	return host + "/" + strconv.Itoa(os.Getpid())
})
