package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/script"
)

// forgetful is a server behind a gateway that has forgotten so many connections. A client that is not punctual comes back
// long after the deadline.
type forgetful struct {
	server
	punctual    bool
	forgotten   atomic.Int32
	connections atomic.Int32 // that were used
}

func (f *forgetful) Punctual() bool { return f.punctual }

func (f *forgetful) EvalSha(ctx context.Context, _ string, _, _ []string) ([]int64, error) {
	f.connections.Add(1)
	if f.forgotten.Add(-1) >= 0 {
		<-ctx.Done()
		if !f.punctual {
			time.Sleep(5 * time.Second)
		}
		return nil, ctx.Err()
	}
	return []int64{1}, nil
}

// A node that has answered so far is asked again as soon as it is late. If that has not helped, a call has all of its time.
func TestForgottenConnections(t *testing.T) {
	for _, punctual := range []bool{true, false} {
		t.Run(fmt.Sprint("punctual: ", punctual), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := &forgetful{punctual: punctual}
				set := New([]core.Scripter{f}, Options{Expiry: 30 * time.Second, MinValidity: 27 * time.Second}, nobody{})
				defer set.Close()
				time.Sleep(time.Second)
				call := func(forgotten, connections int32, least, most time.Duration, want error) {
					t.Helper()
					f.forgotten.Store(forgotten)
					f.connections.Store(0)
					var strays atomic.Bool
					began := time.Now()
					ctx := &CallContext{Context: set.Window(), Values: context.Background(), Strays: &strays}
					_, err := set.Nodes[0].Run(ctx, script.New("return 1").Call([]string{"k"}))
					if took := time.Since(began); !errors.Is(err, want) || took < least || took > most {
						t.Errorf("got %v after %v, want %v after %v to %v", err, took, want, least, most)
					}
					if used := f.connections.Load(); used != connections || strays.Load() != (connections > 1) {
						t.Errorf("the call was sent %d times, and may still arrive: %v, want %d times", used, strays.Load(), connections)
					}
				}
				call(0, 1, 0, 0, nil)
				call(1, 2, 100*time.Millisecond, 150*time.Millisecond, nil)
				call(2, 3, 500*time.Millisecond, 700*time.Millisecond, nil)
				call(9, 3, 3*time.Second, 9*time.Second, set.ErrNoAnswer)
				call(9, 1, 3*time.Second, 9*time.Second, set.ErrNoAnswer)
				call(0, 1, 0, 0, nil)
			})
		})
	}
}

// distant is a server to which the way may become longer.
type distant struct {
	server
	roundTrip time.Duration
	cut       int // calls that ended before their answer, and took their connection with them
}

func (d *distant) Punctual() bool { return true }

func (d *distant) EvalSha(ctx context.Context, _ string, _, _ []string) ([]int64, error) {
	select {
	case <-time.After(d.roundTrip):
		return []int64{1}, nil
	case <-ctx.Done():
		d.cut++
		return nil, ctx.Err()
	}
}

// Once an answer has shown that the way is longer, no call is cut short: a new connection takes several round trips, which may be
// more than a call has.
func TestWayBecomesLonger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &distant{}
		set := New([]core.Scripter{d}, Options{Expiry: 30 * time.Second, MinValidity: 27 * time.Second}, nobody{})
		defer set.Close()
		time.Sleep(time.Second)
		node := set.Nodes[0]
		call := func(roundTrip time.Duration) (cut int) {
			t.Helper()
			d.roundTrip, d.cut = roundTrip, 0
			ctx := &CallContext{Context: set.Window(), Values: context.Background()}
			if _, err := node.Run(ctx, script.New("return 1").Call([]string{"k"})); err != nil {
				t.Fatal(err)
			}
			return d.cut
		}
		call(time.Millisecond)
		if call(time.Second) == 0 {
			t.Fatal("the first slow call was not cut short")
		}
		for i := range 30 {
			if node.isUsual(t.Context()) && node.Health.patience() < time.Second || call(time.Second) != 0 {
				t.Fatalf("call %d after the first slow answer is cut short", i+1)
			}
		}
		if call(time.Millisecond); !node.isUsual(t.Context()) {
			t.Error("the node answers as usual again, and calls do not end as soon as usual")
		}
	})
}
