package redlatch

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/redlatch/redlatch/internal/cluster"
	"github.com/redlatch/redlatch/observe"
)

// Options says how locks are held and waited for. It is an argument of every
// constructor; nil and the zero value of each field mean the default. A value out
// of its bounds is refused by the constructor, with an error that is [ErrInvalid]
// and names the field, the value and the bound.
//
// All clients of one name should use the same Expiry; they need not.
//
// The drift, of which the bounds below speak, is 1 % of Expiry and 2 ms. It is taken off
// every lease for clocks that do not run alike, as in the RedLock description
// (redis.io/docs/latest/develop/clients/patterns/distributed-locks).
type Options struct {
	// Expiry is the time after which a node frees a hold that nobody extended: how
	// long others wait after the holder's process died.
	// At least 100 ms and at most 8760 h. Default: 30 s.
	Expiry time.Duration

	// ExtensionCadence is the time between two extensions of a held lease. Extension
	// cannot be switched off.
	// More than 0, at most MinValidity less the drift. Default: Expiry / 3.
	ExtensionCadence time.Duration

	// MinValidity is for how long a lease is valid, at least, when Lock returns it. The rest,
	// Expiry - MinValidity, is the time that a node has to answer. An attempt has the drift
	// less to reach its majority. If Expiry is less than a few seconds, the default leaves too
	// little time for a busy machine.
	// More than the drift, at most Expiry less the drift less 5 ms. Default: 90 % of
	// Expiry.
	MinValidity time.Duration

	// MinBusyWait and MaxBusyWait bound the sleep between two attempts of a waiter, which
	// is random. Usually a message wakes the waiter earlier. If the client can subscribe, waiters
	// further back in line sleep up to eight times as long. If it cannot, the first two poll at
	// least every 200 ms.
	// More than 0, MinBusyWait at most MaxBusyWait. Default: 10 ms and 800 ms.
	MinBusyWait, MaxBusyWait time.Duration

	// RestartGuard is for nodes that may lose data when they restart. A node grants nothing
	// until it has been up for that long, by INFO's uptime. Then every earlier hold has ended,
	// and tokens do not repeat. Until then it fails with a [NodeError] whose text has GUARDED
	// and the time left; Lock waits for that only if a majority has answered in that call.
	//
	// Set the same guard for all clients of a name. A node that has lost its data has forgotten
	// the guard, too, and grants at once to a client without one. A client with another guard
	// gets [ErrInvalid] until nobody has used the lock for some minutes. A node that hides INFO
	// grants nothing.
	// 0, or at least Expiry and at least 7 s. Default: 0, no guard.
	RestartGuard time.Duration

	// GrantByMessage lets a waiter hold the lock as soon as it is told of its turn, without asking the
	// server again. That saves a round trip in each hand-over, which matters only for a lock that is
	// held for about as long. The price: if a waiter's machine dies or its process is stopped, and its
	// turn comes within Expiry / 10 of its arrival, the lock is unused for Expiry and not for 100 ms.
	// Clients of one name need not agree on it, but all need the right to PUBSUB NUMSUB.
	// Only with one node, and without RestartGuard. Default: false.
	GrantByMessage bool

	// KeyPrefix is put before every name to make its key. Default: none.
	KeyPrefix string

	// Label names this process to an operator who looks at a holder or a waiter: "redis-cli GET name"
	// ends with 32 random hexadecimal digits, a colon and the label. "-": no label, only the digits.
	// At most 31 bytes, of characters that can be printed. Default: the machine's name, a slash and
	// the number of the process, such as "web-1/4711".
	Label string

	// Observer is told what calls, leases and nodes go through: observe.Log writes that to a log,
	// module otel makes traces and metrics of it. It never holds up a lock: see package observe.
	// Default: none, which costs nothing.
	Observer func(observe.Event)
}

// resolve fills in the defaults, or returns an error for a field that is out of its bounds on so many nodes. o may be nil.
func (o *Options) resolve(nodes int) (cluster.Options, error) {
	var r Options
	if o != nil {
		r = *o
	}
	fill := func(d *time.Duration, def time.Duration) {
		if *d == 0 {
			*d = def
		}
	}
	fill(&r.Expiry, 30*time.Second)
	fill(&r.ExtensionCadence, r.Expiry/3)
	fill(&r.MinValidity, r.Expiry/10*9)
	fill(&r.MinBusyWait, 10*time.Millisecond)
	fill(&r.MaxBusyWait, 800*time.Millisecond)
	if r.Label == "" {
		r.Label = process()
	}
	if len(r.Label) > maxLabel {
		return cluster.Options{}, fmt.Errorf("%w: Options.Label is %q, %d bytes, at most %d wanted", ErrInvalid, r.Label, len(r.Label), maxLabel)
	}
	if !utf8.ValidString(r.Label) || strings.ContainsFunc(r.Label, func(c rune) bool { return !unicode.IsPrint(c) }) {
		return cluster.Options{}, fmt.Errorf("%w: Options.Label is %q, characters that can be printed wanted", ErrInvalid, r.Label)
	}

	if r.GrantByMessage && (nodes > 1 || r.RestartGuard != 0) {
		return cluster.Options{}, fmt.Errorf("%w: Options.GrantByMessage is set with %d nodes and a RestartGuard of %v, 1 node and no guard wanted",
			ErrInvalid, nodes, r.RestartGuard)
	}

	const year = 8760 * time.Hour
	drift, guard := cluster.Drift(r.Expiry), r.RestartGuard
	fill(&guard, year)
	for _, rule := range []struct {
		field         string
		value         time.Duration
		low, high     time.Duration
		ofLow, ofHigh string
	}{
		{"Expiry", r.Expiry, 100 * time.Millisecond, year, "", ""},
		{"MinValidity", r.MinValidity, drift + 1, r.Expiry - drift - 5*time.Millisecond, " (drift)", " (Expiry - drift - 5ms)"},
		{"ExtensionCadence", r.ExtensionCadence, 1, r.MinValidity - drift, "", " (MinValidity - drift)"},
		{"MinBusyWait", r.MinBusyWait, 1, r.MaxBusyWait, "", " (MaxBusyWait)"},
		{"RestartGuard", guard, max(r.Expiry, 7*time.Second), year, " (Expiry, 7s)", ""},
		{"MaxBusyWait", r.MaxBusyWait, r.MinBusyWait, year, " (MinBusyWait)", ""},
	} {
		if rule.value < rule.low {
			return cluster.Options{}, fmt.Errorf("%w: Options.%s is %v, at least %v%s wanted", ErrInvalid, rule.field, rule.value, rule.low, rule.ofLow)
		}
		if rule.value > rule.high {
			return cluster.Options{}, fmt.Errorf("%w: Options.%s is %v, at most %v%s wanted", ErrInvalid, rule.field, rule.value, rule.high, rule.ofHigh)
		}
	}
	return cluster.Options{
		Expiry: r.Expiry, ExtensionCadence: r.ExtensionCadence, MinValidity: r.MinValidity,
		MinBusyWait: r.MinBusyWait, MaxBusyWait: r.MaxBusyWait, RestartGuard: r.RestartGuard,
		GrantByMessage: r.GrantByMessage, KeyPrefix: r.KeyPrefix, Label: r.Label, Observer: r.Observer,
		Failure: func(node int, addr string, err error) error { return &NodeError{node, addr, err} },
	}, nil
}

// maxLabel is what is left of 64 bytes for a label, beside an id and a colon.
const maxLabel = 31

// process is the label of this process: the machine's name, and the number of the process.
var process = sync.OnceValue(func() string {
	host, _ := os.Hostname() // without one the number stands alone
	pid := "/" + strconv.Itoa(os.Getpid())
	host = strings.Map(func(r rune) rune {
		if r > ' ' && r < unicode.MaxASCII {
			return r
		}
		return '_'
	}, host)
	return host[:min(len(host), maxLabel-len(pid))] + pid
})
