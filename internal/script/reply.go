package script

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/redlatch/redlatch/core"
)

// A Reply is what a script has answered: a status, the server's TIME in us, and the verb's own; or one integer that
// says it all.
type Reply []int64

// integers reads the reply to a script that was a command of a pipeline.
func integers(replies []any) (Reply, error) {
	if n, is := replies[0].(int64); is {
		return Reply{n}, nil
	}
	return filled(core.Integers(replies[0]))
}

// filled makes an error of a reply that is empty.
func filled(reply Reply, err error) (Reply, error) {
	if err == nil && len(reply) == 0 {
		err = errors.New("the script's reply is empty")
	}
	return reply, err
}

// A Status is what a reply begins with. What it means depends on the verb.
type Status int64

const (
	Done     Status = 1  // granted, extended, put back, given back
	Not      Status = 0  // refused, or the hold was not there
	Reserved Status = -2 // extend: the lease was taken from its holder
	Vain     Status = -4 // plain commands: the lock is not free, or others wait
	Unfit    Status = -5 // plain commands: the server does not know them, or forbids them
)

// Status returns what the reply begins with.
func (r Reply) Status() Status { return Status(r[0]) }

// Time returns the server's TIME, in us; 0: the reply does without.
func (r Reply) Time() int64 {
	if len(r) < 2 {
		return 0
	}
	return r[1]
}

// Number returns the one number of a reply that counts something.
func (r Reply) Number() (int64, error) {
	if len(r) != 3 {
		return 0, fmt.Errorf("the script's reply is %v", []int64(r))
	}
	return r[2], nil
}

// An Answer is what [Acquire] has said.
type Answer struct {
	Granted bool
	Token   int64         // 0: the lock has none
	Slot    int           // of a permit; -1: there is none
	Left    time.Duration // refused: until the lock may be free; negative: not known
	Place   int           // refused: in line, from 0; -1: none
	Joined  bool          // refused: the ticket was not in line before
	By      int64         // refused: a number for the holder, the same on all nodes
	Guard   time.Duration // another restart guard is in force; 0: none is
}

// Message reads what a waiter is told: that it is called, or has been granted the lock.
func Message(text string) (id string, got Answer) {
	id, grant, _ := strings.Cut(text, "\n")
	token, slot, _ := strings.Cut(grant, " ")
	t, err := strconv.ParseInt(token, 10, 64)
	s, err2 := strconv.Atoi(slot)
	return id, Answer{Granted: err == nil && err2 == nil, Token: t, Slot: s}
}

// Acquired reads the reply to [Acquire].
func (r Reply) Acquired() (Answer, error) {
	switch {
	case len(r) == 4 && r[0] == 1 && r[2] >= 0 && r[2] < 1<<53 && r[3] >= -1 && r[3] < math.MaxInt32:
		return Answer{Granted: true, Token: r[2], Slot: int(r[3]), Place: -1}, nil
	case len(r) == 6 && r[0] == 0 && r[2] >= -1 && r[3] >= -1:
		return Answer{Slot: -1, Left: time.Duration(r[2]) * time.Millisecond, Place: int(r[3]), Joined: r[4] == 1, By: r[5]}, nil
	case len(r) == 3 && r[0] == -3 && r[2] >= 0:
		return Answer{Slot: -1, Place: -1, Guard: time.Duration(r[2]) * time.Millisecond}, nil
	}
	return Answer{}, fmt.Errorf("the acquire script's reply is %v", []int64(r))
}
