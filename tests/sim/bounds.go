package sim

import (
	"slices"
	"time"

	"github.com/redlatch/redlatch/conformance/checker"
)

// In the calm locks are held for calmHold at most, so that waits have a bound,
// and workers pause for up to calmPause at least.
const (
	calmHold  = 200 * time.Millisecond
	calmPause = 2 * time.Second
	rushHold  = 20 * time.Millisecond
	rushPause = 20 * time.Millisecond
)

// MaxIdle is how long a lock may be free in the calm while somebody waits: one question of the
// first in line after another, and a second. The message that calls the first in line may be
// lost. Within the second the next one in line has the lock if the first one is dead or has
// some nodes and no majority. It is longer
//
//   - where a node is so slow that 25 trips take more than a second;
//   - where waiters die: each of them has its claim time.
func (p *Plan) MaxIdle() time.Duration {
	idle := p.poll() + max(time.Second, 25*p.trip())
	if p.Nodes%2 == 0 { // two waiters may have half of the nodes each, and settle who goes first by chance
		idle += 2 * time.Second
	}
	return idle
}

// MaxWait is how long a wait may take in the calm: no longer than all workers together
// could hold the lock.
func (p *Plan) MaxWait() time.Duration {
	return time.Duration(p.crowd()+1) * (p.longest() + p.MaxIdle())
}

// crowd is how many wait at a time in the calm, at most.
func (p *Plan) crowd() int {
	if p.Rush {
		return p.Clients
	}
	return p.Clients * p.Workers
}

// leastCalm is long enough for a wait that begins in the calm to last too long.
func (p *Plan) leastCalm() time.Duration { return p.MaxWait() + 20*time.Second }

// poll is how long the first in line sleeps at most.
func (p *Plan) poll() time.Duration {
	if p.MaxBusyWait > 0 {
		return p.MaxBusyWait
	}
	return 800 * time.Millisecond
}

// trip is the longest way to a node and back.
func (p *Plan) trip() time.Duration { return 2 * max(p.Far, p.Slow) }

// asking is longer than the pause between two calls of a waiter that has some of the nodes.
func (p *Plan) asking() time.Duration { return 10*time.Millisecond + 4*p.trip() }

// cadence is how long a holder takes at most to learn that a node lacks its hold.
func (p *Plan) cadence() time.Duration {
	if p.Cadence > 0 {
		return p.Cadence
	}
	return p.Expiry / 3
}

// repair is how long a node lacks the hold of a live holder at most. The holder learns of it
// by its next extension. A waiter that the node has let in meanwhile gives the place back.
// Without push that takes two polls: one to come for the place, and one to find that it has no majority.
func (p *Plan) repair() time.Duration {
	waiter := 250 * time.Millisecond
	if p.NoPush || p.Mute {
		waiter *= 2
	}
	return p.cadence() + waiter + 18*p.trip()
}

// longest is how long a lock may be held in the calm. If holds vanish, some locks are held until
// their holds have been put back.
func (p *Plan) longest() time.Duration {
	if p.Lacking {
		return 2 * p.repair()
	}
	return calmHold
}

// rules are the bounds that hold in the calm.
func (r *run) rules(calm time.Time) checker.Rules {
	fairness := r.plan.fairness()
	if fairness != nil {
		fairness.Of = r.keepsItsPlace()
	}
	idle := r.plan.MaxIdle()
	if r.plan.Nodes%2 == 0 { // chance settles ties, and may take long: only whole waits have a bound
		idle = r.plan.MaxWait()
	}
	return checker.Rules{
		Calm: calm, Until: time.Now(), MaxIdle: idle, MaxWait: r.plan.MaxWait(), Fairness: fairness,
	}
}

// keepsItsPlace tells whether the order is promised to the client of a claim. It is not if no message can call the client. Nor is it if
// the client needs every node that it reaches, and one may put it a second further back than the others do (seed 23000176).
func (r *run) keepsItsPlace() func(checker.Claim) bool {
	excepted := map[string]bool{}
	for _, cl := range r.cluster.Clients {
		excepted[cl.name()] = r.plan.mute(cl) || r.plan.cutOff(cl) && r.plan.Nodes < 5 && r.aSecondBehind()
	}
	return func(c checker.Claim) bool { return !excepted[c.Client] }
}

// aSecondBehind reports whether a node's clock is about a second behind the clock of the node that a client never reaches. A node
// takes only places within a second of its clock: so it may take that client's places, and refuse the other clients' places.
func (r *run) aSecondBehind() bool {
	unreached := r.cluster.Nodes[r.plan.CutOff-1].Clock.Now()
	return slices.ContainsFunc(r.cluster.Nodes, func(n *Node) bool {
		return (unreached.Sub(n.Clock.Now()) - time.Second).Abs() < 500*time.Millisecond
	})
}

// fairness says how many callers that came a second later may have the lock before a waiter. On
// the nodes waiters come first in the order of arrival. But only the first of a process's callers
// stands in line there. The next one joins the line after it, behind callers of other processes
// that came meanwhile: more than a second later if holds or hand-overs take long. If a node lacks the
// lock that is held, waiters are called there in vain. Of an even number of nodes two waiters may
// have half each, and chance decides.
//
// A client that no message can call may miss its claim time. Only MaxWait is asked for its own
// waits, and where nobody can subscribe for all.
func (p *Plan) fairness() *checker.Fairness {
	if p.NoPush {
		return nil
	}
	few := 2
	if p.Lacking || p.Nodes%2 == 0 {
		few += p.crowd() // all others, once
	}
	return &checker.Fairness{MaxOvertakes: few, Slack: time.Second}
}
