package cluster

import (
	"sync/atomic"
	"time"

	"github.com/redlatch/redlatch/internal/quorum"
	"github.com/redlatch/redlatch/internal/script"
)

// plainPause is for how long scripts alone are used after plain commands were in vain, or a mutex had to be waited for: they
// only get in the way of a lock that everybody wants.
const plainPause = 200 * time.Millisecond

// plain is what is known of plain commands on a node.
type plain struct {
	from  atomic.Int64 // a quorum.Time: from when they may be tried
	drop  atomic.Int64 // how the server deletes a value: see script.Drop
	works atomic.Bool  // that has been answered
}

// TakesPlain reports whether a lock with that key may be taken by plain commands with that token. It has to be what the server's
// clock shows, to a second, as learnt just now: else the script corrects it. In a cluster the commands might change places while the
// key is moved, and the restart guard needs the script.
func (n *Node) TakesPlain(key string, token int64, now quorum.Time) bool {
	ahead := time.Duration(token-n.Health.offset.Load()-now/1000) * time.Microsecond
	return ahead.Abs() < time.Second && now-n.Health.learnt.Load() < int64(time.Second) && now >= n.Plain.from.Load() &&
		n.set.Opt.RestartGuard == 0 && n.pipeliner.Route(key) == ""
}

// Missed notes that plain commands were in vain, or are [script.Unfit].
func (p *plain) Missed(status script.Status, now quorum.Time) {
	if status == script.Unfit {
		p.from.Store(quorum.Never)
	} else if p.from.Load() != quorum.Never {
		p.from.Store(now + int64(plainPause))
	}
}

// Drop gives back a mutex that plain commands have taken, by run, and reports whether that is all: else somebody waits, or the
// node has failed. If a command fails the first time, it is not tried again: a proxy may not know it.
func (n *Node) Drop(key, value string, run func(script.Call) (script.Reply, error)) bool {
	by := n.Plain.drop.Load()
	reply, err := run(script.Drop(key, value, by))
	switch {
	case err == ErrSlow || err != nil && by <= script.ByScript:
	case err != nil && n.Plain.works.Swap(false): // it may be another server by now
		n.Plain.drop.Store(0)
	case err != nil:
		n.Plain.drop.CompareAndSwap(by, script.ByScript)
	case reply[0] == 0:
		n.Plain.Missed(script.Vain, n.set.Mono())
	case by == 0:
		n.Plain.drop.CompareAndSwap(0, reply[0])
	case by > script.ByScript:
		n.Plain.works.Store(true)
	}
	return err == nil && reply[0] > 0
}
