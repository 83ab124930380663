package observe_test

import (
	"errors"
	"log"
	"log/slog"
	"os"
	"sync/atomic"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/observe"
)

// Log what the locks are doing, and count the leases that are lost.
func Example() {
	var losses atomic.Int64
	countLosses := func(e observe.Event) {
		if e.Kind == observe.Lost {
			losses.Add(1)
		}
	}

	opts := &redlatch.Options{KeyPrefix: "lock:", Observer: observe.Combine(observe.Log(slog.Default()), countLosses)}
	locks, err := redlatch.New(opts, node)
	if err != nil {
		log.Fatal(err)
	}
	defer locks.Close()
}

// At the default level, only long waits and failures are logged.
func ExampleLog() {
	omitTime := func(_ []string, attr slog.Attr) slog.Attr {
		if attr.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return attr
	}
	observer := observe.Log(slog.New(slog.NewTextHandler(os.Stdout, &slog.HandlerOptions{ReplaceAttr: omitTime})))

	// A provider would send these events.
	observer(observe.Event{Kind: observe.Acquired, Lock: "report", Type: "mutex", Node: -1, Waited: time.Second})
	observer(observe.Event{Kind: observe.Acquired, Lock: "report", Type: "mutex", Node: -1, Waited: time.Minute})
	observer(observe.Event{Kind: observe.NodeDown, Node: 2, Err: errors.New("connection refused")})
	// Output:
	// level=INFO msg="redlatch: lock acquired" lock=report type=mutex waited=1m0s
	// level=WARN msg="redlatch: node down" node=2 err="connection refused"
}
