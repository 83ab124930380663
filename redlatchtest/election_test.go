//go:build go1.25

package redlatchtest_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/election"
	"github.com/redlatch/redlatch/redlatchtest"
)

// Three candidates lead one after another, through an outage and a leader that is lost, and somebody watches.
func TestElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &redlatchtest.Node{}
		ctx, cancel := context.WithCancel(t.Context())
		terms := make(chan *redlatch.Lease)
		for i := range 3 {
			office := redlatchtest.New(t, &redlatch.Options{Label: fmt.Sprint("web-", i)}, node).Mutex("leader")
			go func() {
				defer func() { terms <- nil }()
				if err := election.Run(ctx, office, func(ctx context.Context) error {
					lease, _ := redlatch.FromContext(ctx)
					terms <- lease
					<-ctx.Done()
					return context.Cause(ctx)
				}); err != nil {
					t.Errorf("got %v, want nil at the end", err)
				}
			}()
		}
		office := redlatchtest.New(t, nil, node).Mutex("leader")
		var seen []int64
		go func() {
			defer func() { terms <- nil }()
			for term, err := range election.Watch(ctx, office, time.Second) {
				switch {
				case err != nil:
					seen = append(seen, -1)
				case term != nil:
					seen = append(seen, term.Number)
				}
			}
		}()

		var want []int64
		lead := func() *redlatch.Lease {
			lease := <-terms
			want = append(want, lease.Token())
			time.Sleep(5 * time.Second)
			term, err := election.Current(ctx, office)
			if err != nil || term.Number != lease.Token() || term.Leader == "" || time.Since(term.Since) > 6*time.Second {
				t.Errorf("got %+v, %v, want the term %d", term, err, lease.Token())
			}
			return lease
		}
		lead()
		node.Restart()
		second := lead()
		node.Fail(nil)
		<-second.Lost()
		time.Sleep(time.Minute)
		node.Recover()
		want = append(want, -1)
		third := lead()
		if third.Token() <= second.Token() {
			t.Errorf("got the term %d after %d", third.Token(), second.Token())
		}
		cancel()
		for range 4 {
			<-terms
		}
		if !slices.Equal(seen, want) {
			t.Errorf("the watcher saw the terms %v, want %v, -1 being an outage", seen, want)
		}
	})
}

var errOwn = errors.New("the leader's own")

func TestElectionEnds(t *testing.T) {
	locks := redlatchtest.New(t, nil)
	office := locks.Mutex("leader")
	terms := 0
	err := election.Run(t.Context(), office, func(context.Context) error {
		if terms++; terms < 3 {
			return nil // it steps down, and stands again
		}
		return errOwn
	})
	if err != errOwn || terms != 3 {
		t.Errorf("got %v after %d terms, want %v after 3", err, terms, errOwn)
	}
	never := func(context.Context) error { t.Error("it leads"); return nil }
	for _, wrong := range []redlatch.Locker{locks.RWMutex("leader").RLocker(), must(locks.Semaphore("leaders", 2)).Locker()} {
		if err := election.Run(t.Context(), wrong, never); !errors.Is(err, redlatch.ErrInvalid) {
			t.Errorf("%T: got %v, want %v", wrong, err, redlatch.ErrInvalid)
		}
	}
	if err := locks.Close(); err != nil {
		t.Error(err)
	}
	if err := election.Run(t.Context(), office, never); !errors.Is(err, redlatch.ErrClosed) {
		t.Errorf("got %v, want %v", err, redlatch.ErrClosed)
	}
}

// A leader that stops because its term has ended says so in its own words. What it returns before ends Run.
func TestTermEndsWithAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &redlatchtest.Node{}
		office := redlatchtest.New(t, nil, node).Mutex("leader")
		terms, fails := 0, make(chan struct{})
		ended := make(chan error, 1)
		go func() {
			ended <- election.Run(t.Context(), office, func(ctx context.Context) error {
				terms++
				select {
				case <-ctx.Done():
					return http.ErrServerClosed
				case <-fails:
					return errOwn
				}
			})
		}()
		for _, outage := range []error{nil, errors.New("WRONGPASS invalid username-password pair or user is disabled.")} {
			time.Sleep(time.Minute)
			node.Fail(outage)
			time.Sleep(time.Minute)
			node.Recover()
		}
		time.Sleep(time.Minute)
		close(fails)
		if err := <-ended; err != errOwn || terms != 3 {
			t.Errorf("got %v after %d terms, want %v in the third one", err, terms, errOwn)
		}
	})
}

// What a person has to mend is returned when Run has just begun. A candidate that has waited in line goes on.
func TestErrorThatNeedsAPerson(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node, wrong := &redlatchtest.Node{}, errors.New("WRONGTYPE Operation against a key holding the wrong kind of value")
		first, second := redlatchtest.New(t, nil, node).Mutex("leader"), redlatchtest.New(t, nil, node).Mutex("leader")
		never := func(context.Context) error { t.Error("it leads"); return nil }
		node.Fail(wrong)
		if err := election.Run(t.Context(), first, never); !errors.Is(err, wrong) {
			t.Errorf("got %v, want %v", err, wrong)
		}
		node.Recover()
		lease, err := first.Lock(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		ended := make(chan error, 1)
		go func() {
			ended <- election.Run(t.Context(), second, func(context.Context) error { return errOwn })
		}()
		time.Sleep(2 * time.Minute)
		node.Fail(wrong)
		<-lease.Lost()
		time.Sleep(time.Minute)
		node.Recover()
		if err := <-ended; err != errOwn {
			t.Errorf("got %v, want that it leads in the end", err)
		}
	})
}

// Candidates of one process follow each other at once, and each term has the number that everybody sees.
func TestCandidatesOfOneProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		office := redlatchtest.New(t, nil).Mutex("leader")
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var numbers []int64
		var candidates sync.WaitGroup
		for range 3 {
			candidates.Go(func() {
				_ = election.Run(ctx, office, func(ctx context.Context) error {
					lease, _ := redlatch.FromContext(ctx)
					term, err := election.Current(ctx, office)
					if err != nil || term == nil || term.Number != lease.Token() {
						t.Errorf("got %+v, %v, want the term %d", term, err, lease.Token())
					}
					time.Sleep(time.Second) // the others wait meanwhile
					if numbers = append(numbers, lease.Token()); len(numbers) == 10 {
						cancel()
					}
					return nil
				})
			})
		}
		candidates.Wait()
		if len(numbers) < 10 || !slices.IsSorted(numbers) {
			t.Errorf("got the terms %v, want ten that rise", numbers)
		}
	})
}

func must(s *redlatch.Semaphore, err error) *redlatch.Semaphore {
	if err != nil {
		panic(err)
	}
	return s
}
