package sim_test

import (
	"time"

	"github.com/redlatch/redlatch/internal/tuning"
	"github.com/redlatch/redlatch/tests/sim"
)

// The roles of a graceRun's nodes, by index.
const (
	firstPrimary = iota
	otherShard
	firstReplica // each event may need one
)

const (
	maxEvents = 2
	maxOutage = 12 * second
)

// An event is something that happens to the primary of a graceRun. It returns once a primary is serving again.
type event struct {
	name  string
	cause func(r *graceRun, o outage)
}

// An outage has the details of an event. Not every event uses all of them.
type outage struct {
	length   time.Duration
	isSilent bool     // connections and dials get no reply, instead of being closed and refused
	keep     sim.Keep // the data of the next primary
}

var events = []event{
	{"restarts", (*graceRun).restart},
	{"failovers after a crash", (*graceRun).crashAndFailOver},
	{"planned failovers", (*graceRun).failOverOnPurpose},
	{"primaries that wake", (*graceRun).hangAndWake},
	{"addresses that return", (*graceRun).moveAndReturn},
	{"first replicas", (*graceRun).getFirstReplica},
	{"stalls", (*graceRun).stall},
	{"holders that leave last", (*graceRun).hangAndLetRivalLeaveFirst},
}

func (r *graceRun) causeEvent() {
	r.primary.Save()
	time.Sleep(r.random.between(0, 4*second))
	r.takeNewLock()

	e := pick(r.random, events...)
	o := outage{
		length:   r.random.between(0, pick(r.random, 0, 3*second, maxOutage)),
		isSilent: r.random.chance(0.6),
		keep:     pick(r.random, sim.KeepNone, sim.KeepNone, sim.KeepSaved, sim.KeepAll),
	}
	r.note("%s: %+v", e.name, o)
	r.count(e.name)
	e.cause(r, o)
	r.note("%v is serving", r.primary)

	if r.isCluster { // a server names only its latest predecessor
		r.awaitUse()
	}
}

func (r *graceRun) restart(o outage) {
	r.primary.Crash(o.keep)
	r.waitOut(o)
	r.primary.Restart(0)
	r.contestNewLock()
}

func (r *graceRun) crashAndFailOver(o outage) {
	successor := r.promoteReplica(o.keep)
	r.primary.Crash(sim.KeepNone)
	r.waitOut(o)
	r.moveTo(successor)
}

func (r *graceRun) failOverOnPurpose(o outage) { r.replaceLivePrimary(o.keep, 0, r.anyDelay) }

func (r *graceRun) hangAndWake(o outage) {
	r.primary.Pause()
	time.Sleep(o.length)
	r.replaceLivePrimary(o.keep, r.random.between(0, pick(r.random, 5*second, 25*second)), r.anyDelay)
}

// hangAndLetRivalLeaveFirst is the case that needs the longer grace period. The holder's first check in the hang uses
// up its copies, and its second is sent just before the holder leaves.
func (r *graceRun) hangAndLetRivalLeaveFirst(outage) {
	start := time.Now()
	for !r.holder.hasUsedSince(r.primary, start) && time.Since(start) < tuning.CheckInterval {
		time.Sleep(10 * ms) // so that the hang begins just after a check
	}
	r.primary.Pause()
	time.Sleep(r.random.between(3*second, 3200*ms))
	r.replaceLivePrimary(sim.KeepSaved, 10*second, func(p *graceProcess) time.Duration {
		if p == r.holder {
			return second
		}
		return 0
	})
}

func (r *graceRun) anyDelay(*graceProcess) time.Duration { return pick(r.random, 0, second/2, second) }

// replaceLivePrimary promotes a replica while the primary still runs, or hangs for the given time. Each process
// leaves it after its delay.
func (r *graceRun) replaceLivePrimary(keep sim.Keep, hang time.Duration, delayOf func(*graceProcess) time.Duration) {
	old := r.primary
	returnConnection := r.rival.link.Borrow()
	r.primary = r.promoteReplica(keep)
	for _, p := range r.processes() {
		successor, delay := r.primary, delayOf(p)
		if p == r.holder && p.hasTwoMethods && hang > 0 { // its checks would use up their copies on the hung server
			delay = 0
		}
		time.AfterFunc(delay, func() { p.leave(successor, hang-delay) })
	}
	wakesAt := time.Now().Add(hang)
	time.AfterFunc(hang, old.Resume)

	// A Cluster's former primary soon learns of its successor. Sentinel takes 8 to 18 s, once it can reach it.
	demotionTime := pick(r.random, r.random.between(8*second, 18*second), 18*second)
	if r.isCluster {
		demotionTime = second
	}
	time.AfterFunc(hang+demotionTime, func() { old.Crash(sim.KeepNone) })
	r.contestNewLock()
	time.Sleep(second / 2)
	r.takeNewLock() // perhaps still on the old primary
	time.Sleep(second / 2)
	r.contestNewLock()

	if oneSurvives := r.random.chance(0.5); oneSurvives && !r.isCluster {
		r.awaitUse()
		time.Sleep(time.Until(wakesAt))
		r.note("a connection to %v returns to the rival's pool", old)
		r.takeNewLock()
		returnConnection()
		r.contestNewLock()
		time.Sleep(time.Until(wakesAt.Add(demotionTime)))
	}
}

// moveAndReturn lets the address lead to an unrelated server for a while. A Cluster's addresses do not move.
func (r *graceRun) moveAndReturn(o outage) {
	if r.isCluster {
		r.restart(o)
		return
	}

	first := r.primary
	r.disconnect(o.isSilent)
	r.moveTo(r.takeReplica())
	r.awaitUse()
	time.Sleep(tuning.GracePeriod + o.length)

	r.takeNewLock()
	r.note("the address returns")
	r.disconnect(o.isSilent)
	r.moveTo(first)
}

func (r *graceRun) getFirstReplica(outage) { r.primary.GetFirstReplica() }

// stall lets the primary run one slow command. It loses nothing.
func (r *graceRun) stall(o outage) {
	time.Sleep(tuning.GracePeriodAfterGap) // a stall could use up the period of an earlier event
	for _, p := range r.processes() {
		p.dials.Store(0)
		p.dialsForChecks.Store(0)
	}
	r.primary.Pause()
	time.Sleep(o.length)
	for _, p := range r.processes() {
		p.checkDials(o.length)
	}
	r.primary.Resume()
}

func (r *graceRun) processes() []*graceProcess { return []*graceProcess{r.holder, r.rival} }

func (r *graceRun) takeReplica() (replica *sim.Node) {
	replica, r.replicas = r.replicas[0], r.replicas[1:]
	return replica
}

func (r *graceRun) promoteReplica(keep sim.Keep) *sim.Node {
	successor := r.takeReplica()
	successor.TakeOverFrom(r.primary, keep)

	r.mu.Lock()
	defer r.mu.Unlock()
	r.replaced[r.primary] = true
	return successor
}

func (r *graceRun) moveTo(primary *sim.Node) {
	r.primary = primary
	for _, p := range r.processes() {
		p.link.Move(primary)
	}
	r.contestNewLock()
}

func (r *graceRun) disconnect(isSilent bool) {
	for _, p := range r.processes() {
		if isSilent {
			p.link.SilenceConnections()
		} else {
			p.link.DropConnections()
		}
	}
}

// waitOut lets an outage pass. The primary must have crashed.
func (r *graceRun) waitOut(o outage) {
	for _, p := range r.processes() {
		p.link.Cut(o.isSilent)
	}
	time.Sleep(o.length)
	for _, p := range r.processes() {
		if o.isSilent {
			p.link.SilenceConnections()
			p.link.Cut(false)
		}
	}
}

// awaitUse waits until the primary has answered a new call of the rival.
func (r *graceRun) awaitUse() {
	const inFlight = 100 * ms
	start := time.Now()
	for !r.rival.hasUsedSince(r.primary, start.Add(inFlight)) {
		if time.Since(start) > time.Minute {
			r.violated("progress", "the rival has had no reply from %v for a minute", r.primary)
			return
		}
		time.Sleep(inFlight)
	}
}
