package sim

import (
	"context"
	"fmt"
	"hash/fnv"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/redlatch/redlatch/core"
)

// stagger is the time within which goroutines that were held up together go on, each at an
// instant of its own: within one instant, their order would be left to chance.
const stagger = time.Millisecond

// A Link joins a client and a node. It is the core.Scripter and core.Subscriber
// that the client hands to the library.
type Link struct {
	client  *Client
	node    *Node
	cluster *Cluster
	dice    Dice

	// One-way delay in calm weather: uniform in [near, far).
	near, far time.Duration
	severed   bool      // cut for good
	lasting   []Fault   // what every call meets
	met       sync.Once // they have been counted

	mu      sync.Mutex
	cut     bool
	stale   int            // connections of the client's pool that are dead
	noticed bool           // one of them has been
	instant time.Time      // the instant that same counts for
	same    map[uint64]int // equal calls made at that instant
}

// SetDelay sets the bounds of the one-way delay. It must be called before the link is used.
func (l *Link) SetDelay(near, far time.Duration) { l.near, l.far = near, far }

// Cut stops everything on the link, silently, or mends it.
func (l *Link) Cut(cut bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if cut && !l.cut {
		l.cluster.stats.Count(LinkCut)
	}
	l.cut = cut
}

// Sever stops everything on the link for good, before it is used. Mending does not help.
func (l *Link) Sever() {
	l.severed = true
	l.lasting = append(l.lasting, CutOff)
}

// Slow sets the one-way delay of the link, before it is used: uniform in [far/2, far).
func (l *Link) Slow(far time.Duration) {
	l.near, l.far = far/2, far
	l.lasting = append(l.lasting, SlowNode)
}

// Stale makes the next calls fail at once, so many of them: the server has closed the
// connections of the client's pool, and the client does not know yet.
func (l *Link) Stale(calls int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stale, l.noticed = calls, false
}

// staled tells whether the pool has dead connections.
func (l *Link) staled() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.stale > 0
}

// takeStale tells whether a call gets a connection that is dead.
func (l *Link) takeStale() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stale == 0 {
		return false
	}
	l.stale--
	if !l.noticed {
		l.noticed = true
		l.cluster.stats.Count(StaleConn)
	}
	return true
}

// dead tells whether what is on the wire now is lost.
func (l *Link) dead() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.cut || l.severed
}

// EvalSha implements core.Scripter.
func (l *Link) EvalSha(ctx context.Context, sha1 string, keys, args []string) (any, error) {
	return core.PipelineOne(ctx, l, core.Call{Command: "EVALSHA", Script: sha1, Keys: keys, Args: args})
}

// Eval implements core.Scripter.
func (l *Link) Eval(ctx context.Context, source string, keys, args []string) (any, error) {
	return core.PipelineOne(ctx, l, core.Call{Command: "EVAL", Script: source, Keys: keys, Args: args})
}

// Route implements core.Pipeliner.
func (l *Link) Route(string) (server string, ok bool) { return "", true }

// Pipeline implements core.Pipeliner. The calls share one connection, and so one fate.
func (l *Link) Pipeline(ctx context.Context, calls []core.Call) ([]any, error) {
	commands := make([][]string, len(calls))
	for i, c := range calls {
		commands[i] = slices.Concat([]string{c.Command, c.Script, strconv.Itoa(len(c.Keys))}, c.Keys, c.Args)
	}
	return l.call(ctx, commands)
}

// integers returns the integers at the top level of a reply.
func integers(reply any) (all []int64) {
	array, isArray := reply.([]any)
	if !isArray {
		array = []any{reply}
	}
	for _, element := range array {
		if n, ok := element.(int64); ok {
			all = append(all, n)
		}
	}
	return all
}

// WallClock is what the library reads as the client's wall clock.
func (l *Link) WallClock() time.Time {
	l.cluster.shuffle.yield()
	return l.client.Wall.Now()
}

// circumstance is the dice of a call made now; equal calls that are made at one instant for
// one caller are numbered.
func (l *Link) circumstance(ctx context.Context, commands [][]string) (d Dice, label string) {
	first := commands[0]
	label, key, args := first[0], first[1], slices.Concat(first[:1], first[2:]) // an id is the second word, as in scripts
	if own := keysOf(first); isScript(first) {
		h := fnv.New64a()
		h.Write([]byte(first[1]))
		label, key, args = label+" "+strconv.FormatUint(h.Sum64(), 36), own[0], first[3+len(own):]
	}
	label += " " + nameless(key)
	for _, words := range commands[1:] {
		args = append(args, words...)
	}
	what := l.cluster.aliases.digest(Dice(0).Of(uint64(l.client.Index), uint64(caller(ctx, key))), label, args)

	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if !now.Equal(l.instant) {
		l.instant = now
		clear(l.same)
	}
	l.same[what]++
	return l.dice.Of(uint64(now.UnixNano()), what, uint64(l.same[what])), label
}

// call is one call of the client library: it comes back with the answer, at the
// read timeout, or when the context ends if the client library minds it.
func (l *Link) call(ctx context.Context, commands [][]string) ([]any, error) {
	l.cluster.shuffle.yield()
	l.cluster.stats.Calls.Add(1)
	l.client.calls.Add(1)
	defer func() {
		l.client.heard.Store(time.Now().UnixNano())
		l.client.calls.Add(-1)
	}()
	l.met.Do(func() {
		for _, f := range l.lasting {
			l.cluster.stats.Count(f)
		}
	})
	d, label := l.circumstance(ctx, commands)
	l.cluster.trace.note("call", l.client.Index, l.node.Index, label, d)
	var done <-chan struct{}
	if l.client.HonoursCtx {
		done = ctx.Done()
	}
	if !l.client.awake(d, done) {
		return nil, ctx.Err()
	}
	back := make(chan answer, 1)
	timeout := time.NewTimer(l.client.ReadTimeout)
	defer timeout.Stop()
	if !l.client.Killed() {
		go l.carry(d, label, commands, back)
	}
	var a answer
	l.cluster.shuffle.yield()
	select {
	case a = <-back:
	case <-timeout.C:
		a.err = errTimeout
	case <-done:
		a.err = ctx.Err()
	}
	if a.err != nil { // the calls of one instant end at one instant
		time.Sleep(d.Named("noticed").Between(0, stagger))
	}
	if !l.client.awake(d.Named("reply"), done) {
		a = answer{err: ctx.Err()}
	}
	if l.client.Killed() && a.err == nil {
		<-timeout.C
		a = answer{err: errTimeout}
	}
	l.cluster.shuffle.yield()
	l.cluster.trace.note("back", l.client.Index, l.node.Index, label, d, a.err)
	return a.replies, a.err
}

// carry takes a call to the node and its answer back, if they get there. What
// has been sent is executed whether or not the caller still waits.
func (l *Link) carry(d Dice, label string, commands [][]string, back chan<- answer) {
	var (
		stats   = l.cluster.stats
		faults  = l.cluster.faults.Load()
		out, in = d.Named("out").Between(l.near, l.far), d.Named("in").Between(l.near, l.far)
		fault   = Fault(-1)
	)
	if f, ok := faults.pick(d.Named("fault")); ok {
		fault = f
	}
	if l.dead() {
		return
	}
	epoch, up := l.node.epochNow()
	if !up {
		time.Sleep(out + in)
		back <- answer{err: errRefused}
		return
	}

	if l.staled() { // which of the calls of one instant meet a dead one must follow from the seed
		time.Sleep(d.Named("connection").Between(0, stagger))
	}
	if l.takeStale() {
		back <- answer{err: errEOF}
		return
	}

	switch fault {
	case RequestLost:
		stats.Count(fault)
		return
	case ResetBefore:
		stats.Count(fault)
		time.Sleep(out)
		back <- answer{err: errReset}
		return
	case ErrorReply:
		stats.Count(fault)
		time.Sleep(out + in)
		back <- answer{err: ReplyError(passing[d.Named("reply").N(len(passing))])}
		return
	case Delayed:
		stats.Count(fault)
		extra := d.Named("extra").Between(l.far, faults.MaxDelay)
		if d.Named("way").Chance(0.5) {
			out += extra
		} else {
			in += extra
		}
	case LateOriginal:
		stats.Count(fault)
		late := d.Named("late").Between(l.far, faults.MaxDelay)
		go func() {
			time.Sleep(late)
			l.execute(d.Named("original"), label, epoch, commands)
		}()
		out += d.Named("backoff").Between(time.Millisecond, min(late, 600*time.Millisecond))
	}

	time.Sleep(out)
	if l.dead() {
		return
	}
	if fault == ResetAfter { // some of the commands
		commands = commands[:1+d.Named("some").N(len(commands))]
	}
	a := l.execute(d, label, epoch, commands)
	if a.err == nil {
		switch fault {
		case ReplyLost:
			stats.Count(fault)
			return
		case ResetAfter:
			stats.Count(fault)
			a = answer{err: errReset}
		case Resent:
			stats.Count(fault)
			time.Sleep(d.Named("backoff").Between(l.near, 600*time.Millisecond))
			if epoch, up = l.node.epochNow(); !up {
				a = answer{err: errRefused}
				break
			}
			a = l.execute(d.Named("again"), label, epoch, commands)
		}
	}
	time.Sleep(in)
	if l.dead() || l.client.Killed() {
		return
	}
	if now, up := l.node.epochNow(); a.err == nil && (!up || now != epoch) {
		a = answer{err: errReset}
	}
	back <- a
}

// execute runs the commands on the node and enters them in the trace. Now and then others come in between.
func (l *Link) execute(d Dice, label string, epoch int, commands [][]string) (a answer) {
	numbers := []int64{int64(l.client.Index), int64(l.node.Index)}
	for i, words := range commands {
		if between := d.Named("between").Of(uint64(i)); i > 0 && between.Chance(0.1) {
			time.Sleep(between.Between(0, stagger))
		}
		reply, err := l.node.do(d, epoch, words)
		l.cluster.trace.note("args", l.client.Index, l.node.Index, fmt.Sprintf("%q", words[2:]))
		if _, refused := reply.(error); err != nil || refused {
			label = "error"
		}
		if err != nil {
			return answer{err: err}
		}
		own := integers(reply)
		a.replies, numbers = append(a.replies, reply), append(numbers, own...)
	}
	l.cluster.trace.add(time.Now(), label, numbers...)
	return a
}
