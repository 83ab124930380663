package virtual_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/admin"
	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/tests/sim"
)

// plainly returns a client that has just had another lock, and so takes a free mutex by plain commands.
func (w *world) plainly() *client {
	w.Helper()
	c := w.listed(redlatch.Options{}, func(nodes []core.Scripter) []core.Scripter {
		w.Clients[len(w.Clients)-1].HonoursCtx = true
		return nodes
	})
	for range 2 { // it learns the nodes' clocks, and then how they delete
		w.free(w.take(c.Mutex("another").Lock))
	}
	return c
}

// alone takes the mutex, and fails the test unless plain commands did that on all nodes.
func (w *world) alone(lock taking) *redlatch.Lease {
	w.Helper()
	lease := w.take(lock)
	for _, n := range w.Nodes {
		if held := w.holders(mutex, n); len(held) != 1 || !strings.HasPrefix(held[0], fmt.Sprint("alone ", lease.Token(), " ")) {
			w.Fatalf("node %d has %q, want what plain commands write with the token %d", n.Index, held, lease.Token())
		}
	}
	return lease
}

// tidy fails the test unless the mutex has left nothing but its token.
func (w *world) tidy() {
	w.Helper()
	for _, n := range w.Nodes {
		if held, line := w.holders(mutex, n), texts(w.do(n, "ZRANGE", mutex.line, "0", "-1")); held != nil || !slices.Equal(line, []string{"token"}) {
			w.Errorf("node %d has the holders %q and the line %q, want the token alone", n.Index, held, line)
		}
	}
}

// eachServer runs a test on one node and on three, with each way in which servers delete a value.
func eachServer(t *testing.T, body func(w *world)) {
	for _, deletes := range []string{"", "DELEX", "DELIFEQ"} {
		t.Run("by "+deletes, func(t *testing.T) {
			each(t, func(w *world) {
				for _, n := range w.Nodes {
					n.Deletes = deletes
				}
				body(w)
			})
		})
	}
}

// A mutex that nobody waits for costs each node two calls, and no script if the server has a command that deletes a value.
func TestFreeMutexNeedsNoScript(t *testing.T) {
	eachServer(t, func(w *world) {
		c := w.plainly()
		calls, scripts := w.stats.Calls.Load(), w.stats.Scripts.Load()
		w.free(w.alone(c.mutex().Lock))
		calls, scripts = w.stats.Calls.Load()-calls, w.stats.Scripts.Load()-scripts
		want := int64(0)
		if w.Nodes[0].Deletes == "" {
			want = int64(len(w.Nodes))
		}
		if calls != 2*int64(len(w.Nodes)) || scripts != want {
			w.Errorf("got %d calls and %d scripts, want two calls for each node and %d scripts", calls, scripts, want)
		}
		w.tidy()
	})
}

func TestPlainHoldCountsFromItsQuestion(t *testing.T) {
	each(t, func(w *world) {
		c := w.plainly()
		asked := time.Now()
		lease := w.alone(c.mutex().Lock)
		if got, want := lease.ValidUntil().Sub(asked), expiry-expiry/100-2*time.Millisecond; got != want {
			w.Errorf("the lease is valid until %v after the question, want %v", got, want)
		}
		w.free(lease)
	})
}

// Somebody comes for a mutex that plain commands took. It is not deleted then, but given to the waiter.
func TestWaiterKeepsTheMutexFromBeingDeleted(t *testing.T) {
	eachServer(t, func(w *world) {
		other := w.client(patient)
		lease := w.alone(w.plainly().mutex().Lock)
		token := func() {
			if state, err := admin.Inspect(w.Context(), other.mutex()); err != nil || len(state.Holders) != 1 || state.Holders[0].Token != lease.Token() {
				w.Errorf("got %+v, %v, want one holder with the token %d", state, err, lease.Token())
			}
		}
		token()
		next := w.wait(other.mutex().Lock)
		token()
		w.free(lease)
		w.free(next.within(near, "the release has called it"))
	})
}

// A client that had to wait will probably have to wait again. It does not ask by plain commands first, however long it has waited.
func TestNoPlainCommandsAfterAWait(t *testing.T) {
	each(t, func(w *world) {
		c, other := w.plainly(), w.client(patient)
		lease := w.take(other.mutex().Lock)
		next := w.wait(c.mutex().Lock)
		time.Sleep(time.Second)
		w.free(lease)
		w.free(next.within(near, "the release has called it"))

		lease = w.take(other.mutex().Lock)
		calls := w.stats.Calls.Load()
		if _, err := c.mutex().TryLock(w.Context()); !errors.Is(err, redlatch.ErrNotAcquired) {
			w.Fatalf("got %v, want ErrNotAcquired", err)
		}
		synctest.Wait()
		if calls = w.stats.Calls.Load() - calls; calls != int64(len(w.Nodes)) {
			w.Errorf("got %d calls, want one for each node", calls)
		}
		w.free(lease)

		time.Sleep(300 * time.Millisecond)
		scripts := w.stats.Scripts.Load()
		lease = w.take(c.Mutex("another").Lock)
		if scripts = w.stats.Scripts.Load() - scripts; scripts != 0 {
			w.Errorf("got %d scripts for a free mutex 300 ms later, want none", scripts)
		}
		w.free(lease)
	})
}

// An extension stores the holder's token beside its id, which the release has to remove.
func TestPlainHoldThatWasExtended(t *testing.T) {
	eachServer(t, func(w *world) {
		lease := w.alone(w.plainly().mutex().Lock)
		time.Sleep(2 * expiry)
		w.held(lease, "it is extended")
		w.free(lease)
		w.tidy()
	})
}

func TestPlainReleaseSparesOthers(t *testing.T) {
	eachServer(t, func(w *world) {
		lease := w.alone(w.plainly().mutex().Lock)
		w.everywhere("SET", "m", "another program", "PX", "4000")
		w.free(lease)
		for _, n := range w.Nodes {
			if held := w.holders(mutex, n); !slices.Equal(held, []string{"another program"}) {
				w.Errorf("node %d has %q after a late release", n.Index, held)
			}
		}
	})
}

func TestPlainHoldIsKeptForItsLeastTime(t *testing.T) {
	eachServer(t, func(w *world) {
		w.free(w.alone(redlatch.HoldAtLeast(w.plainly().mutex(), time.Second).Lock))
		w.refused(w.new().mutex().TryLock, "it is held for a second at least")
	})
}

// refusing is a proxy that does not know DELEX.
type refusing struct {
	*sim.Link
	refused *atomic.Int64
}

func (r refusing) Pipeline(ctx context.Context, commands [][]string) ([]any, error) {
	if commands[0][0] == "DELEX" {
		r.refused.Add(1)
		return nil, errors.New("EOF")
	}
	return r.Link.Pipeline(ctx, commands)
}

// The server knows DELEX, and a proxy before it does not. That costs no release, and is tried once.
func TestProxyThatDoesNotKnowTheCommand(t *testing.T) {
	in(t, 1, func(w *world) {
		w.Nodes[0].Deletes = "DELEX"
		var refused atomic.Int64
		c := w.beside(redlatch.Options{}, func(l *sim.Link) core.Scripter { return refusing{l, &refused} })
		for range 5 {
			w.free(w.alone(c.mutex().Lock))
			w.tidy()
		}
		if n := refused.Load(); n != 1 {
			w.Errorf("the proxy has refused %d commands, want 1", n)
		}
	})
}

// The server is replaced, and the new one has another command. That costs no release, and the new command is used from then on.
func TestServerWithAnotherCommand(t *testing.T) {
	in(t, 1, func(w *world) {
		w.Nodes[0].Deletes = "DELEX"
		c := w.plainly()
		w.free(w.alone(c.mutex().Lock))
		w.Nodes[0].Deletes = "DELIFEQ"
		before := w.stats.Deletions.Load()
		for range 3 {
			w.free(w.alone(c.mutex().Lock))
			w.tidy()
		}
		if n := w.stats.Deletions.Load() - before; n != 1 {
			w.Errorf("got %d releases by the new command, want the third: the second finds out that it is there", n)
		}
	})
}

// The holder has died, and the mutex is free until the waiter asks again. Plain commands get it, see the waiter, and give it back.
func TestPlainCommandsDoNotOvertake(t *testing.T) {
	each(t, func(w *world) {
		for _, n := range w.Nodes {
			w.put(mutex, n, time.Hour)
		}
		first := w.wait(w.client(patient).mutex().Lock)
		c := w.plainly()
		w.everywhere("DEL", "m")
		w.refused(c.mutex().TryLock, "somebody waits")
		w.free(first.within(near, "the newcomer has called it"))
	})
}

// Two of three nodes have granted when the third says that somebody else has the place. The holder gets that node when it is free.
func TestPlainCommandsInVainOnAMinority(t *testing.T) {
	in(t, 3, func(w *world) {
		c := w.plainly()
		c.Link(2).SetDelay(2*time.Millisecond, 3*time.Millisecond)
		w.put(mutex, w.Nodes[2], 50*time.Millisecond)
		lease := w.take(c.mutex().Lock)
		if held := w.holders(mutex, w.Nodes[0]); len(held) != 1 || !strings.HasPrefix(held[0], "alone ") {
			w.Fatalf("node 0 has %q, want what plain commands write", held)
		}
		time.Sleep(200 * time.Millisecond)
		w.lose(w.Nodes[0])
		if err := lease.Confirm(w.Context()); err != nil {
			w.Errorf("nodes 1 and 2 should have the hold: %v", err)
		}
		w.free(lease)
	})
}

// Plain commands take a free mutex as the script does: for an Expiry, and with a token above the last one.
func TestPlainCommandsTakeAsTheScriptDoes(t *testing.T) {
	in(t, 1, func(w *world) {
		c, _ := w.writing()
		n := w.Nodes[0]
		lease := w.take(c.mutex().Lock)
		if left := w.do(n, "PTTL", "m").(int); left < int((expiry - 2*near).Milliseconds()) {
			w.Errorf("the node keeps the hold for %d ms, want an Expiry", left)
		}
		w.free(lease)
		ahead := time.Now().Add(500 * time.Millisecond).UnixMicro()
		w.do(n, "ZADD", mutex.line, fmt.Sprint(ahead), "token")
		w.rises(c.mutex(), ahead, "the last token is ahead of the clock")
	})
}

// The token of a mutex is an hour ahead of the clock, and somebody has the mutex. Plain commands try for it in vain: the token keeps
// its time.
func TestVainTryLeavesTheToken(t *testing.T) {
	in(t, 1, func(w *world) {
		c, _ := w.writing()
		n := w.Nodes[0]
		w.free(w.take(c.Mutex("another").Lock)) // the client knows the server's clock now
		w.do(n, "SET", "m", "somebody", "PX", "60000")
		w.do(n, "ZADD", mutex.line, fmt.Sprint(time.Now().Add(time.Hour).UnixMicro()), "token")
		w.do(n, "PEXPIRE", mutex.line, "7200000")
		if _, err := c.mutex().TryLock(w.Context()); !errors.Is(err, redlatch.ErrNotAcquired) {
			w.Errorf("got %v, want %v", err, redlatch.ErrNotAcquired)
		}
		time.Sleep(near)
		if left := w.do(n, "PTTL", mutex.line).(int); left < 3600000 {
			w.Errorf("the token lasts for %d ms, want an hour at least", left)
		}
		w.do(n, "DEL", "m", mutex.line)
	})
}

// The answer to plain commands takes so long that too little of the Expiry is left. That is no lease.
func TestPlainCommandsLeaveMinValidity(t *testing.T) {
	in(t, 1, func(w *world) {
		wr := &writes{t: w.T}
		c := w.beside(redlatch.Options{Expiry: 500 * time.Millisecond}, func(l *sim.Link) core.Scripter {
			wr.Link = l
			return wr
		})
		w.free(w.take(c.mutex().Lock)) // the client knows the server's clock now
		wr.Link.SetDelay(40*time.Millisecond, 41*time.Millisecond)
		if lease, err := c.mutex().TryLock(w.Context()); err == nil {
			w.Errorf("got a lease that is valid for %v, want 450ms at least", time.Until(lease.ValidUntil()))
		}
		time.Sleep(time.Second)
	})
}
