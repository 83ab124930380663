//go:build go1.25

package checker_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch/tests/checker"
)

// lease is a fake checker.Lease.
type lease struct {
	ctx   context.Context
	end   context.CancelFunc
	token int64

	mu    sync.Mutex
	until time.Time
}

func newLease(t *testing.T, token int64, validFor time.Duration) *lease {
	ctx, end := context.WithCancel(context.Background())
	t.Cleanup(end)
	return &lease{ctx: ctx, end: end, token: token, until: time.Now().Add(validFor)}
}

func (l *lease) Context() context.Context { return l.ctx }
func (l *lease) Token() int64             { return l.token }
func (l *lease) Slot() int                { return 3 }

func (l *lease) ValidUntil() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.until
}

func (l *lease) extend(validFor time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.until = time.Now().Add(validFor)
}

func TestHistoryRecordsEachOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		h := checker.NewHistory()
		begin := func() *checker.Attempt {
			return h.Begin(checker.Request{Name: "a", Client: "c", Kind: checker.Exclusive})
		}

		released, lost, refused, stillHeld := begin(), begin(), begin(), begin()
		time.Sleep(time.Second)
		releasedLease := newLease(t, 1, time.Minute)
		released.Granted(releasedLease)
		time.Sleep(time.Second)
		releasedLease.extend(time.Minute)
		released.Released()
		releasedLease.end()

		lostLease := newLease(t, 2, time.Minute)
		lost.Granted(lostLease)
		time.Sleep(time.Second)
		lostLease.end()
		synctest.Wait()
		time.Sleep(time.Second)
		lost.Released() // not recorded, because the lease has already been lost

		refused.GaveUp()

		heldLease := newLease(t, 4, time.Second)
		stillHeld.Granted(heldLease)
		heldLease.extend(time.Hour)

		after := func(seconds int) time.Time { return start.Add(time.Duration(seconds) * time.Second) }
		want := []checker.Acquisition{
			{Token: 1, Requested: start, Granted: after(1), Released: after(2), ValidUntil: after(62), Slot: 3},
			{Token: 2, Requested: start, Granted: after(2), Lost: after(3), ValidUntil: after(62), Slot: 3},
			{Requested: start, GaveUp: after(4), Slot: checker.NoSlot},
			{Token: 4, Requested: start, Granted: after(4), ValidUntil: after(4).Add(time.Hour), Slot: 3},
		}
		for i, c := range h.Acquisitions() {
			want[i].Name, want[i].Client, want[i].Kind = "a", "c", checker.Exclusive
			if c != want[i] {
				t.Errorf("acquisition %d: got\n%v, want\n%v", i, c, want[i])
			}
		}
		if err := h.Check(nil); err != nil {
			t.Errorf("got %v, want a clean history", err)
		}
	})
}

func TestLossNoticedLateEndsAtDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := checker.NewHistory()
		a := h.Begin(checker.Request{Name: "a", Kind: checker.Exclusive})
		l := newLease(t, 1, time.Second)
		a.Granted(l)
		until := l.ValidUntil()
		time.Sleep(3 * time.Second)
		l.end()
		synctest.Wait()
		if got := h.Acquisitions()[0].End(); !got.Equal(until) {
			t.Errorf("got end %v, want the deadline %v", got, until)
		}
	})
}

func TestHistoryChecksCallsThatAreStillWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := checker.NewHistory()
		h.Begin(checker.Request{Name: "a", Kind: checker.Exclusive})
		time.Sleep(2 * time.Second)
		if err := h.Check(&checker.Rules{MaxWait: time.Second}); err == nil {
			t.Error("got a clean history, want a violation for the call that is still waiting")
		}
		if err := h.Check(&checker.Rules{MaxWait: 3 * time.Second}); err != nil {
			t.Errorf("got %v, want a clean history", err)
		}
	})
}

func TestHistoryIsSafeForConcurrentUse(t *testing.T) {
	h := checker.NewHistory()
	var mu sync.Mutex
	var wg sync.WaitGroup
	token := int64(0)
	for i := range 8 {
		wg.Go(func() {
			for range 100 {
				a := h.Begin(checker.Request{Name: "a", Client: fmt.Sprint(i), Kind: checker.Exclusive})
				mu.Lock()
				token++
				l := newLease(t, token, time.Minute)
				a.Granted(l)
				a.Released()
				mu.Unlock()
				l.end()
			}
		})
	}
	wg.Wait()
	if n := len(h.Acquisitions()); n != 800 {
		t.Errorf("got %d acquisitions, want 800", n)
	}
	if err := h.Check(nil); err != nil {
		t.Errorf("got %v, want a clean history", err)
	}
}
