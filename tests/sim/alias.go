package sim

import (
	"context"
	"strings"
	"sync"
	"time"
)

// aliases stand for the ids of holds when calls are told apart. Which of two goroutines
// draws which id at one instant depends on the scheduler; for whom and when an id is first used
// does not.
type aliases struct {
	mu    sync.Mutex
	of    map[string]Dice
	first map[Dice]uint64 // ids first used by a caller at an instant
}

func newAliases() *aliases {
	return &aliases{of: map[string]Dice{}, first: map[Dice]uint64{}}
}

// digest identifies what is called now, for whom and with what words.
func (a *aliases) digest(caller Dice, label string, args []string) uint64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := caller.Of(uint64(time.Now().UnixNano()))
	d := caller.Named(label)
	for _, arg := range args {
		if _, id, is := strings.Cut(arg, "\n"); is { // of a ticket, whose channel has the provider's id
			arg = id
		}
		if arg = owner(arg); !isID(arg) {
			d = d.Named(nameless(arg))
			continue
		}
		alias, known := a.of[arg]
		if !known {
			a.first[now]++
			alias = now.Of(a.first[now])
			a.of[arg] = alias
		}
		d = d.Of(uint64(alias))
	}
	return uint64(d)
}

// owner returns the id in the value of a mutex that plain commands took, and any other word as it is.
func owner(word string) string {
	if rest, is := strings.CutPrefix(word, "alone "); is {
		_, word, _ = strings.Cut(rest, " ")
	}
	return word
}

// nameless is a word without the id of a provider, which ends the names of its channel and
// of the key of its probes.
func nameless(word string) string {
	if i := strings.LastIndexByte(word, ':'); i >= 0 && isID(word[i+1:]) {
		return word[:i]
	}
	return word
}

// callerKey is the context key for the caller's number within its client.
type callerKey struct{}

// calledBy returns a context for the calls of a caller. The library hands its values on to
// the calls that it makes for the caller, so calls of one instant that are alike are told
// apart by whom they are for, and not by the order in which chance makes them.
func calledBy(ctx context.Context, caller int) context.Context {
	return context.WithValue(ctx, callerKey{}, caller)
}

// caller is whom a call is for; 0: nobody in particular, as a probe, which is for all that
// wait for it.
func caller(ctx context.Context, key string) int {
	if nameless(key) != key {
		return 0
	}
	number, _ := ctx.Value(callerKey{}).(int)
	return number
}

// isID tells whether an argument is an id: 128 bits in hexadecimal, and a label or none.
func isID(arg string) bool {
	if len(arg) < 32 || len(arg) > 32 && arg[32] != ':' {
		return false
	}
	for _, c := range []byte(arg[:32]) {
		if (c < '0' || c > '9') && (c < 'a' || c > 'f') {
			return false
		}
	}
	return true
}
