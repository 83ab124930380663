package virtual_test

// This test runs a scheduled job through random faults that are within the promise of package schedule.

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/schedule"
	"github.com/redlatch/redlatch/tests/sim"
)

// A tickFault starts just before a tick, and keeps the job from starting for as long as it lasts.
type tickFault struct {
	name  string
	start func(s *scheduledService, length time.Duration)
}

var tickFaults = []tickFault{
	{"outage", func(s *scheduledService, length time.Duration) {
		s.eachNode(func(n *node) { n.Crash(sim.KeepAll) })
		time.AfterFunc(length, func() { s.eachNode(func(n *node) { n.Restart(0) }) })
	}},

	// Requests time out, and run when the nodes wake, so there are stray grants.
	{"hang", func(s *scheduledService, length time.Duration) {
		s.eachNode((*node).Pause)
		time.AfterFunc(length, func() { s.eachNode((*node).Resume) })
	}},

	// A majority of the nodes have a different holder each, which never runs the job.
	{"split vote", func(s *scheduledService, length time.Duration) {
		for _, n := range s.nodes[:len(s.nodes)/2+1] {
			n.do("SET", jobName, fmt.Sprint("rival-", n.Index), "PX", strconv.FormatInt(length.Milliseconds(), 10))
		}
	}},

	// The replicas stop while the first one's request is in flight.
	{"pause", func(s *scheduledService, length time.Duration) {
		for _, replica := range s.replicas {
			time.AfterFunc(noDelay, func() { replica.machine.Pause(false) })
			time.AfterFunc(length+s.between(0, time.Second), replica.machine.Resume)
		}
	}},
}

// A scheduledService is a set of replicas that have the same job.
type scheduledService struct {
	*world
	random   *rand.Rand
	replicas []*process
	minHold  time.Duration
}

func (s *scheduledService) between(low, high time.Duration) time.Duration {
	return low + time.Duration(s.random.Int64N(int64(high-low)+1))
}

func (s *scheduledService) oneOf(choices ...time.Duration) time.Duration {
	return choices[s.random.IntN(len(choices))]
}

// Use -seed for other plans.
//
// Checks docs/guarantees.md#a-scheduled-run-starts-once.
func TestEachTickRunsOnce(t *testing.T) {
	for replicas := 2; replicas <= 6; replicas++ {
		runNamedOn1And3(t, fmt.Sprint(replicas, " replicas"), func(w *world) {
			s := &scheduledService{world: w, random: rand.New(rand.NewPCG(*seed, uint64(10*replicas+len(w.nodes))))}
			s.minHold = s.oneOf(expiry, 2*time.Minute)
			period := s.oneOf(s.minHold, 2*s.minHold)
			for range replicas {
				opts := redlatch.Options{Expiry: s.oneOf(10*time.Second, expiry, 100*time.Second)}
				s.replicas = append(s.replicas, w.newOldProcess(opts))
			}

			faults := append([]tickFault{{name: "no fault"}}, tickFaults...)
			for _, i := range s.random.Perm(2 * len(faults)) {
				next := time.Now().Add(period)
				s.tick(faults[i/2], i%2 == 1)
				time.Sleep(time.Until(next))
			}
		})
	}
}

// tick has every replica start the job, and checks that it runs once. If losesData is set, the nodes then restart
// empty, as soon after the last replica's start or the job's as the promise allows.
func (s *scheduledService) tick(fault tickFault, losesData bool) {
	var faultLength time.Duration
	if fault.start != nil {
		faultLength = s.between(time.Second, 2*timeout)
		fault.start(s, faultLength)
	}
	skew := s.oneOf(0, 20*ms, time.Second, s.minHold*2/5)
	work := s.oneOf(0, 50*ms, 4*time.Second)
	scene := fmt.Sprintf("%s for %v, skew %v, work %v, minHold %v, loss of data %t, seed %d",
		fault.name, faultLength, skew, work, s.minHold, losesData, *seed)

	due := time.Now()
	var runs atomic.Int32
	var loss sync.WaitGroup
	job := func(context.Context) error {
		if early := faultLength - time.Since(due); early > ms {
			s.Errorf("%s: the job started %v before the fault ended", scene, early)
		}
		if runs.Add(1) == 1 && losesData {
			loss.Go(func() {
				time.Sleep(max(time.Until(due.Add(skew)), 0) + 2*time.Second)
				s.restartAll(sim.KeepNone)
			})
		}
		time.Sleep(work)
		return nil
	}

	order := s.random.Perm(len(s.replicas))
	concurrently(len(s.replicas), func(i int) {
		time.Sleep(skew * time.Duration(order[i]) / time.Duration(len(order)-1))
		err := schedule.Once(s.ctx, s.replicas[i].Mutex(jobName), s.minHold, job)

		wasInterrupted := losesData && errors.Is(err, redlatch.ErrLost)
		if err != nil && !wasInterrupted {
			s.Errorf("%s: %v", scene, err)
		}
	})
	loss.Wait()

	if runs.Load() != 1 {
		s.Errorf("%s: the job ran %d times", scene, runs.Load())
	}
}
