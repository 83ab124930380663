// Code generated from adapters/rueidis/cluster_test.go by scripts/valkeygo.sh; DO NOT EDIT.

package valkeygo_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/valkey-io/valkey-go"

	adapter "github.com/redlatch/redlatch/adapters/valkeygo"
)

// A waitingClient sends nothing. It calls wait instead, as a cluster client may wait for a shard to get a primary.
// It needs no server, so it works in virtual time.
type waitingClient struct {
	valkey.Client
	mode valkey.ClientMode
	wait func(context.Context)
}

func (c waitingClient) Mode() valkey.ClientMode { return c.mode }

// B returns a builder that accepts only commands without keys.
func (c waitingClient) B() valkey.Builder { return valkey.Builder{} }

func (c waitingClient) DoMulti(ctx context.Context, cmds ...valkey.Completed) []valkey.ValkeyResult {
	c.wait(ctx)
	return make([]valkey.ValkeyResult, len(cmds))
}

// Other clients do not wait for a primary. With DisableAutoPipelining, a limit would let their pools grow in a stall.
func TestOnlyAClusterClientIsToldToStopWaiting(t *testing.T) {
	const outage = time.Hour
	for mode, want := range map[valkey.ClientMode]time.Duration{
		valkey.ClientModeCluster:    45 * time.Second,
		valkey.ClientModeSentinel:   outage,
		valkey.ClientModeStandalone: outage,
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			client := waitingClient{mode: mode, wait: func(sendCtx context.Context) {
				for sendCtx.Err() == nil && time.Since(start) < outage {
					synctest.Sleep(time.Second) // lets a context that ends at this instant do so
				}
			}}

			_, _ = adapter.New(client).Eval(t.Context(), "return 1", nil, nil)
			if got := time.Since(start); got != want {
				t.Errorf("%s: the call returned after %v of an outage of %v, want %v", mode, got, outage, want)
			}
		})
	}
}

// A cluster client does not look for a new primary if a call fails after its context has ended. With
// DisableAutoPipelining, it would then stay with a hung one.
func TestClusterClientIsNotShownTheEndOfTheCallsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		callCtx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()

		client := waitingClient{mode: valkey.ClientModeCluster, wait: func(sendCtx context.Context) {
			<-callCtx.Done()
			synctest.Wait()
			if err := sendCtx.Err(); err != nil {
				t.Errorf("the client's context has ended with the call's: %v", err)
			}

			// A deadline or a Done channel could interrupt a dial, or close the shared connection.
			if _, hasDeadline := sendCtx.Deadline(); hasDeadline || sendCtx.Done() != nil {
				t.Error("the client's context has a deadline or a Done channel")
			}
		}}

		_, _ = adapter.New(client).Eval(callCtx, "return 1", nil, nil)
		if callCtx.Err() == nil {
			t.Error("the call has returned without waiting for the client")
		}
	})
}
