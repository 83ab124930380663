package script

import (
	"fmt"
	"time"
)

// Inspected is one page of what a node says of a lock.
type Inspected struct {
	Limit   int64
	More    bool
	Present []Present
}

// A Present is a holder or a waiter.
type Present struct {
	ID     string // or what another program has put there
	Waits  bool
	Shared bool          // holds beside others, or wants to
	Time   time.Duration // holder: until the hold ends, negative: it does not; waiter: since it came
	Slot   int           // holder: the permit's; -1: there is none
	Token  int64         // of the only holder; 0: not known
	Called bool          // waiter
}

// Inspected reads the reply to [Inspect].
func (r Reply) Inspected() (Inspected, error) {
	wrong := fmt.Errorf("the inspect script's reply is %v", []int64(r))
	if len(r) < 4 {
		return Inspected{}, wrong
	}
	in := Inspected{Limit: r[2], More: r[3] == 1}
	for rest := r[4:]; len(rest) > 0; {
		if len(rest) < 4 {
			return Inspected{}, wrong
		}
		what := rest[0]
		p := Present{Waits: what > 2, Shared: what%2 == 0, Slot: -1}
		if p.Waits {
			p.Time, p.Called = time.Duration(rest[1])*time.Microsecond, rest[2] == 1
		} else {
			p.Time = time.Duration(rest[1]) * time.Millisecond
			if p.Shared {
				p.Slot = int(rest[2])
			} else {
				p.Token = max(0, rest[2])
			}
		}
		var ok bool
		if p.ID, rest, ok = spelt(rest[3:]); !ok {
			return Inspected{}, wrong
		}
		in.Present = append(in.Present, p)
	}
	return in, nil
}

// spelt reads a text that inspect.lua has put into a reply, and returns what follows it.
func spelt(reply []int64) (text string, rest []int64, ok bool) {
	if len(reply) == 0 || reply[0] < 0 || reply[0] > 6*int64(len(reply)-1) {
		return "", nil, false
	}
	length, rest := int(reply[0]), reply[1:]
	all := make([]byte, 0, length)
	for ; len(all) < length; rest = rest[1:] {
		for i := min(6, length-len(all)) - 1; i >= 0; i-- {
			all = append(all, byte(rest[0]>>(8*i)))
		}
	}
	return string(all), rest, true
}
