package transport_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/core/internal/transport"
	"github.com/redlatch/redlatch/internal/digest"
	"github.com/redlatch/redlatch/internal/testkit/want"
	"github.com/redlatch/redlatch/internal/tuning"
)

var (
	gatedScript = workScript.Gated()
	errRefused  = errors.New("connection refused")
)

// A cachingServer has been up for an hour, and has a script cache.
type cachingServer struct {
	mu          sync.Mutex
	cache       map[string]bool
	promotionID string
	isReplica   int64 // 0 or 1
	roundTrip   time.Duration
	hangsUntil  time.Time
	failures    []error // of the next calls
}

func newCachingServer() *cachingServer {
	return &cachingServer{cache: map[string]bool{}, roundTrip: ms}
}

func (s *cachingServer) change(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// failOver replaces the server with one that has no scripts.
func (s *cachingServer) failOver(promotionID string) {
	s.change(func() { s.cache, s.promotionID = map[string]bool{}, promotionID })
}

func (s *cachingServer) failNext(err error) {
	s.change(func() { s.failures = append(s.failures, err) })
}

func (s *cachingServer) delay() {
	s.mu.Lock()
	delay := max(s.roundTrip, time.Until(s.hangsUntil))
	s.mu.Unlock()
	time.Sleep(delay)
}

func (s *cachingServer) EvalSha(_ context.Context, sha1 string, _, _ []string) (_ any, err error) {
	s.delay()
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.failures) > 0 {
		err, s.failures = s.failures[0], s.failures[1:]
	} else if !s.cache[sha1] {
		err = core.ErrNoScript
	}
	return int64(1), err
}

func (s *cachingServer) Eval(_ context.Context, source string, _, _ []string) (any, error) {
	s.delay()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cache[digest.Of(source)] = true
	if strings.HasPrefix(source, "-- restart.lua") {
		return []any{"run", time.Hour.Milliseconds(), int64(0), int64(0), int64(1), s.isReplica, s.promotionID}, nil
	}
	return int64(1), nil
}

func callGated(t *testing.T, node *transport.Node) error {
	c := newCall(t, "key")
	c.Script = gatedScript
	return start(node, c).wait().Err
}

func isHeldBack(t *testing.T, node *transport.Node) bool {
	return errors.As(callGated(t, node), new(*transport.GracePeriodError))
}

func TestWhoObservesAGracePeriodAfterAPromotion(t *testing.T) {
	for name, tt := range map[string]struct {
		failure     error
		idle        time.Duration
		promotionID string
		isHeldBack  bool
	}{
		"the primary has been down":     {errRefused, 0, "id", true},
		"the cluster has been down":     {errors.New("CLUSTERDOWN The cluster is down"), 0, "id", true},
		"there was no outage":           {nil, 0, "id", false},
		"one connection has broken":     {io.EOF, 0, "id", false},
		"the client has closed one":     {net.ErrClosed, 0, "id", false},
		"the pool has been full":        {core.ErrPoolExhausted, 0, "id", false},
		"the outage was a while back":   {errRefused, tuning.MaxRecoveryTime, "id", false},
		"the server was never promoted": {errRefused, 0, "", false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := newCachingServer()
				node := newNode(t, nil, server)
				want.NoError(t, callGated(t, node))
				server.failNext(tt.failure)
				want.Equal(t, "held back at first", isHeldBack(t, node), false)

				time.Sleep(tt.idle)
				server.failOver(tt.promotionID)
				want.NoError(t, callGated(t, newNode(t, nil, server))) // a new client does not end the period for others
				for range 3 {
					want.Equal(t, "held back", isHeldBack(t, node), tt.isHeldBack)
					time.Sleep(tuning.RestartGrace / 3)
				}
				want.NoError(t, callGated(t, node))
			})
		})
	}
}

// Some clients hold a call back until they have found the new primary.
func TestCallThatOutlastsAFailoverObservesItsGracePeriod(t *testing.T) {
	const pause = tuning.MaxPlannedPause
	for hang, isOutage := range map[time.Duration]bool{pause - time.Second: false, pause + time.Second: true} {
		synctest.Test(t, func(t *testing.T) {
			server := newCachingServer()
			node := newNode(t, &core.Options{Timeout: time.Minute}, server)
			want.NoError(t, callGated(t, node))

			server.failOver("id")
			server.change(func() { server.hangsUntil = time.Now().Add(hang) })
			want.Equal(t, "held back after "+hang.String(), isHeldBack(t, node), isOutage)
			time.Sleep(time.Second) // for the other copies
		})
	}
}

func TestFailedCopyIsAnOutageEvenIfAnotherIsAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newCachingServer()
		node := newNode(t, nil, server)
		want.NoError(t, callGated(t, node))

		server.failOver("id")
		server.failNext(errRefused)
		server.change(func() { server.roundTrip = tuning.MinRetransmissionTimeout + 50*ms })
		want.Equal(t, "held back", isHeldBack(t, node), true)
		time.Sleep(time.Second)
	})
}

// A proxy without a server accepts each connection and then closes it. go-redis takes seconds to give up on that.
func TestConnectionsThatKeepBreakingAreAnOutage(t *testing.T) {
	for _, tt := range []struct {
		breaks    int
		roundTrip time.Duration
		isOutage  bool
	}{{20, 100 * ms, true}, {20, ms, false}, {3, 150 * ms, false}} {
		synctest.Test(t, func(t *testing.T) {
			server := newCachingServer()
			server.failOver("id")
			server.roundTrip, server.failures = tt.roundTrip, slices.Repeat([]error{io.EOF}, tt.breaks)
			c := newCall(t, "key")
			c.Script = gatedScript
			err := newNode(t, nil, server).SendAndWait(transport.CheckLane, c).Err // which sends only one copy at a time
			want.Equal(t, fmt.Sprint("held back after ", tt), errors.As(err, new(*transport.GracePeriodError)), tt.isOutage)
			time.Sleep(time.Minute)
		})
	}
}

func TestFirstCallThatTimesOutIsAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newCachingServer()
		server.hangsUntil = time.Now().Add(time.Minute)
		node := newNode(t, &core.Options{Timeout: time.Second}, server)
		want.ErrorIs(t, callGated(t, node), core.ErrNoReply)

		server.failOver("id")
		server.change(func() { server.hangsUntil = time.Time{} })
		want.Equal(t, "held back", isHeldBack(t, node), true)
		time.Sleep(time.Minute)
	})
}

// The clients' address may move before the replica is promoted.
func TestReplicaThatWasReachedEarlyStillGetsAGracePeriod(t *testing.T) {
	const roundTrip = 100 * ms
	for _, timeout := range []time.Duration{time.Second, 3 * roundTrip / 2} {
		synctest.Test(t, func(t *testing.T) {
			server := newCachingServer()
			server.isReplica, server.roundTrip = 1, roundTrip
			server.failNext(errRefused)
			node := newNode(t, &core.Options{Timeout: timeout}, server)
			want.ErrorIs(t, callGated(t, node), errRefused)
			want.Equal(t, "held back by the replica", isHeldBack(t, node), false)
			time.Sleep(time.Second)

			server.change(func() { server.isReplica, server.promotionID, server.roundTrip = 0, "id", ms })
			want.Equal(t, "held back after the promotion", isHeldBack(t, node), true)
		})
	}
}

func TestGracePeriodIsLongerAfterAHang(t *testing.T) {
	for firstFailure, period := range map[error]time.Duration{
		os.ErrDeadlineExceeded: tuning.GraceAfterHang,
		errRefused:             tuning.RestartGrace, // the other copies keep dialing, but the server is known to be down
	} {
		synctest.Test(t, func(t *testing.T) {
			server := newCachingServer()
			node := newNode(t, nil, server)
			want.NoError(t, callGated(t, node))

			server.failNext(firstFailure)
			server.change(func() { server.roundTrip = time.Second })
			time.AfterFunc(ms, func() { server.change(func() { server.hangsUntil = time.Now().Add(time.Minute) }) })
			want.ErrorIs(t, callGated(t, node), core.ErrNoReply)

			server.failOver("id")
			server.change(func() { server.roundTrip, server.hangsUntil = 0, time.Time{} })
			for range 2 {
				want.Equal(t, "held back", isHeldBack(t, node), true)
				time.Sleep(period - ms)
			}
			want.NoError(t, callGated(t, node))
			time.Sleep(time.Minute)
		})
	}
}

func TestClientThatHasSeenNoHangLeavesTheLongerPeriodInForce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newCachingServer()
		refused, timedOut := newNode(t, nil, server), newNode(t, &core.Options{Timeout: time.Second}, server)
		server.failNext(errRefused)
		want.ErrorIs(t, callGated(t, refused), errRefused)
		server.change(func() { server.hangsUntil = time.Now().Add(2 * time.Second) })
		want.ErrorIs(t, callGated(t, timedOut), core.ErrNoReply)

		time.Sleep(2 * time.Second)
		server.failOver("id")
		want.Equal(t, "both are held back", isHeldBack(t, refused) && isHeldBack(t, timedOut), true)
		time.Sleep(tuning.RestartGrace)
		want.NoError(t, callGated(t, refused))
		want.Equal(t, "the other is still held back", isHeldBack(t, timedOut), true)
	})
}

func TestPromotionHoldsAClientBackOnlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newCachingServer()
		server.failOver("id")
		node := newNode(t, nil, server)
		for _, isFirst := range []bool{true, false} {
			server.failNext(errRefused)
			want.ErrorIs(t, callGated(t, node), errRefused)
			want.Equal(t, "held back", isHeldBack(t, node), isFirst)
			time.Sleep(time.Hour)
		}
	})
}

func TestPlannedFailoverCostsNothingAtTheNextOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newCachingServer()
		server.failOver("id")
		want.NoError(t, callGated(t, newNode(t, nil, server)))
		time.Sleep(time.Hour)

		other := newNode(t, nil, server)
		server.failNext(errRefused)
		want.ErrorIs(t, callGated(t, other), errRefused)
		want.NoError(t, callGated(t, other))
	})
}

func TestNewClientsNeedOneRoundTripOnAPromotedServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const roundTrip = 100 * ms
		server := newCachingServer()
		server.failOver("id")
		server.roundTrip = roundTrip
		opts := &core.Options{Timeout: 3 * roundTrip / 2}
		want.ErrorIs(t, callGated(t, newNode(t, opts, server)), core.ErrNoReply) // as on any server without the script

		time.Sleep(4 * roundTrip)
		want.NoError(t, callGated(t, newNode(t, opts, server)))
		time.Sleep(time.Minute)
	})
}

func TestClientThatAllowsOneRoundTripFailsOnlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const roundTrip = 100 * ms
		server := newCachingServer()
		server.failOver("id")
		server.roundTrip = roundTrip
		node := newNode(t, &core.Options{Timeout: 3 * roundTrip / 2}, server)
		want.ErrorIs(t, callGated(t, node), core.ErrNoReply)

		for _, idle := range []time.Duration{3 * roundTrip, time.Hour} {
			time.Sleep(idle)
			want.NoError(t, callGated(t, node))
		}
	})
}

// The primary may hang while it is being sent a script, and the client may repeat that on the new one.
func TestHangAfterAMissingScriptIsAnOutage(t *testing.T) {
	for _, timeout := range []time.Duration{tuning.MaxPlannedPause, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			const hang = tuning.MaxPlannedPause + time.Second
			server := newCachingServer()
			node := newNode(t, &core.Options{Timeout: timeout}, server)
			want.NoError(t, callErr(t, node))
			time.AfterFunc(ms/2, func() { server.change(func() { server.hangsUntil = time.Now().Add(hang) }) })
			time.AfterFunc(hang, func() { server.failOver("id") })
			defer time.Sleep(time.Minute)

			if timeout < hang {
				want.ErrorIs(t, callGated(t, node), core.ErrNoReply)
			}
			c := newCall(t, "key")
			c.Script = gatedScript
			err := node.SendAndWait(transport.CheckLane, c).Err // which sends only one copy at a time
			want.Equal(t, fmt.Sprint("held back with ", timeout), errors.As(err, new(*transport.GracePeriodError)), true)
		})
	}
}

// The calls to a primary that hangs use up a pool that has a limit.
func TestFullPoolDoesNotHideAHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newCachingServer()
		node := newNode(t, nil, server)
		want.NoError(t, callGated(t, node))
		defer time.Sleep(time.Minute)

		server.failNext(core.ErrPoolExhausted)
		time.AfterFunc(ms/2, func() { server.change(func() { server.hangsUntil = time.Now().Add(time.Minute) }) })
		want.ErrorIs(t, callGated(t, node), core.ErrNoReply)

		server.failOver("id")
		server.change(func() { server.hangsUntil = time.Time{} })
		for range 2 {
			want.Equal(t, "held back", isHeldBack(t, node), true)
			time.Sleep(tuning.RestartGrace)
		}
	})
}

func TestFailureAfterAMissingScriptIsAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newCachingServer()
		refuse := func(context.Context) error { return errRefused }
		wrapped := &evalHook{cachingServer: server, before: refuse}
		node := newNode(t, nil, wrapped)
		want.ErrorIs(t, callGated(t, node), errRefused)

		wrapped.before = nil
		server.failOver("id")
		want.Equal(t, "held back", isHeldBack(t, node), true)
	})
}

// An evalHook calls before, if that is not nil, ahead of each EVAL, which fails if it does.
type evalHook struct {
	*cachingServer
	before func(context.Context) error
}

func (h *evalHook) Eval(ctx context.Context, source string, keys, args []string) (any, error) {
	if h.before != nil {
		if err := h.before(ctx); err != nil {
			return nil, err
		}
	}
	return h.cachingServer.Eval(ctx, source, keys, args)
}

func TestNoScriptIsCachedAfterClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := &evalHook{cachingServer: newCachingServer()}
		server.failOver("id")
		var evals atomic.Int64
		server.before = func(context.Context) error { evals.Add(1); return nil }
		group := newGroup(t, nil, server)
		want.NoError(t, callGated(t, group.Nodes()[0]))

		time.Sleep(tuning.GraceAfterHang - ms/2) // the client is asking whether it may cache the twin
		before := evals.Load()
		group.StopBackgroundCalls(t.Context())
		time.Sleep(time.Minute)
		want.Equal(t, "later calls", evals.Load()-before, 0)
	})
}

func TestClientThatAllowsOneRoundTripLeavesTheLongerPeriodInForce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const roundTrip = 100 * ms
		server := newCachingServer()
		server.roundTrip = roundTrip
		hasty, other := newNode(t, &core.Options{Timeout: 3 * roundTrip / 2}, server), newNode(t, nil, server)
		for _, node := range []*transport.Node{hasty, other} {
			server.failNext(errRefused)
			want.ErrorIs(t, callGated(t, node), errRefused)
		}

		server.failOver("id")
		for _, idle := range []time.Duration{tuning.RestartGrace + time.Second, time.Second} {
			want.ErrorIs(t, callGated(t, hasty), core.ErrNoReply)
			time.Sleep(idle)
		}
		want.Equal(t, "the other is held back", isHeldBack(t, other), true)
	})
}
