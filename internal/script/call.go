package script

import (
	"strconv"
	"time"
)

// A Kind says which lock it is, and which side of it.
type Kind string

const (
	Mutex  Kind = "m"
	Writer Kind = "w"
	Reader Kind = "r"
)

// Permit returns the kind of a semaphore's permit under a limit.
func Permit(limit int) Kind { return Kind(strconv.Itoa(limit)) }

// A Hold is what all scripts are told.
type Hold struct {
	Kind   Kind
	ID     string
	Expiry time.Duration
	Keys   []string // of the hold, and of the line
}

// Number is what a node tells others that it refuses of the holder: see [Answer.By].
func (h Hold) Number() (n int64) {
	id := h.ID
	if h.Kind == Reader || h.Kind == Writer {
		id = string(h.Kind) + id
	}
	for _, c := range []byte(id[:min(len(id), 40)]) {
		n = (n*31 + int64(c)) % (1 << 40)
	}
	return n
}

func (h Hold) call(s *Script, fence int64, own ...string) Call {
	return s.Call(h.Keys, append(append(make([]string, 0, 9), string(h.Kind), h.ID, millis(h.Expiry), text(fence)), own...)...)
}

// A Ticket is a place in the lines. The zero value is none.
type Ticket struct {
	Name   string // as [Hold.Ticket] makes it
	Place  int64  // when its waiter came, in us of the servers' clock; 0: not known; or First
	Waited time.Duration
}

// First is the place before all who wait, of a lock that is held on other nodes.
const First = int64(-1)

// after returns the ticket's arguments after two others.
func (t Ticket) after(first, second string) []string {
	if t.Name == "" {
		return []string{first, second}
	}
	return []string{first, second, t.Name, text(t.Place), text(t.Waited.Microseconds())}
}

// Ticket returns the name of a ticket for this hold: a waiter that is given the lock has the claim time to come for it,
// and is told on the channel; "": there is none. With a term, the message may grant the lock for so long: see [Message].
func (h Hold) Ticket(claim, term time.Duration, channel string) string {
	return string(h.Kind) + " " + millis(claim) + " " + millis(term) + " " + channel + "\n" + h.ID
}

// Acquire takes the lock, or a place in line. fence is the token proposed, 0: none; run is how many tokens are wanted.
// [Reply.Acquired] reads the reply.
func (h Hold) Acquire(fence int64, run int, guard time.Duration, t Ticket) Call {
	return h.call(acquire, fence, t.after(strconv.Itoa(run), millis(guard))...)
}

// Extend prolongs a hold, and keeps its token up.
func (h Hold) Extend(token int64) Call { return h.call(extend, token) }

// Repair puts a hold back, until latest in us of the server's clock.
func (h Hold) Repair(token int64, ticket string, latest int64) Call {
	return h.call(repair, token, ticket, text(latest))
}

// Release gives a hold and its ticket back. plain is the token that [Hold.Take] proposed, 0: none. For the rest nobody is to have the
// place; the successor waits on in the ticket's place.
func (h Hold) Release(plain int64, ticket string, rest time.Duration, successor Ticket) Call {
	reserved := ""
	if rest > 0 {
		reserved = millis(rest)
	}
	return h.call(release, plain, successor.after(ticket, reserved)...)
}

// Revoke takes a hold from its holder: nobody has the place before the holder has released, or the hold would have ended.
func (h Hold) Revoke() Call { return h.call(release, 0, "", "all") }

// Available counts the permits that are free; see [Reply.Number].
func (h Hold) Available() Call { return h.call(available, 0) }

// Ask sends a message, and after it the id of the hold; without one, a message for each holder.
func (h Hold) Ask(channel, message string) Call { return h.call(ask, 0, channel, message) }

// Inspect asks for the holders and the waiters; pages begin with 0. [Reply.Inspected] reads the reply.
func (h Hold) Inspect(page int) Call { return h.call(inspect, 0, strconv.Itoa(page)) }

func text(n int64) string { return strconv.FormatInt(n, 10) }

// millis rounds up: a node may keep a hold longer, not shorter.
func millis(d time.Duration) string {
	return strconv.FormatInt((d + time.Millisecond - 1).Milliseconds(), 10)
}
