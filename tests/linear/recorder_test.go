package linear_test

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/redlatch/redlatch/core"
)

// A bug makes the server behave as if a script were wrong, by changing a call's arguments after they have
// been recorded.
type bug func(script string, args []string)

// A recorder is a [core.Scripter] with an unreliable network, which records each call that reaches the server.
type recorder struct {
	t      *testing.T
	server core.Scripter
	bug    bug // nil for none
	epoch  time.Time

	slots   chan struct{} // has an element for each delivery in progress
	stopped chan struct{}

	mu       sync.Mutex
	history  []porcupine.Operation
	counts   map[string]int   // of each fault, and of each script and status
	versions map[string]int64 // the highest that each ID has sent
}

// maxConcurrentCalls keeps the search short. It grows exponentially with the number of calls that overlap.
const maxConcurrentCalls = 3

func newRecorder(t *testing.T, server core.Scripter, bug bug) *recorder {
	return &recorder{
		t: t, server: server, bug: bug, epoch: time.Now(),
		slots: make(chan struct{}, maxConcurrentCalls), stopped: make(chan struct{}), counts: map[string]int{},
		versions: map[string]int64{},
	}
}

// EvalSha makes the library send the script's source, which says which script it is.
func (r *recorder) EvalSha(context.Context, string, []string, []string) (any, error) {
	return nil, core.ErrNoScript
}

func (r *recorder) Eval(_ context.Context, source string, keys, args []string) (any, error) {
	deliver := func() (any, error) { return r.deliver(source, keys, slices.Clone(args)) }
	deliverLater := func() { time.AfterFunc(rand.N(2*maxTTL), func() { _, _ = deliver() }) }

	// The library resends a call after io.EOF, and gives up on it after any other error.
	switch rand.N(25) {
	case 0:
		r.count("lost request")
		return nil, errors.New("the request was lost")
	case 1:
		r.count("lost reply")
		_, _ = deliver()
		return nil, errors.New("the reply was lost")
	case 2:
		r.count("resent call")
		_, _ = deliver()
		return nil, io.EOF
	case 3:
		r.count("late call")
		deliverLater()
		return nil, errors.New("the request was delayed")
	case 4, 5, 6:
		r.count("late duplicate")
		deliverLater()
	}
	return deliver()
}

// stop waits for the deliveries in progress, and drops all later ones.
func (r *recorder) stop() {
	close(r.stopped)
	for range maxConcurrentCalls {
		r.slots <- struct{}{}
	}
}

func (r *recorder) count(fault string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.counts[fault]++
}

func (r *recorder) deliver(source string, keys, args []string) (any, error) {
	select {
	case r.slots <- struct{}{}:
		defer func() { <-r.slots }()
	case <-r.stopped:
		return nil, core.ErrClosed
	}

	script := scriptName(source)
	if script == "wake" { // it changes nothing that the model knows
		return r.server.Eval(context.Background(), source, keys, args)
	}
	if script == "acquire" && len(args) > entryArg && args[entryArg] != "" {
		// With its usual claim window, one abandoned waiter would stop the run for a large part of it.
		entry := strings.Fields(args[entryArg])
		entry[1] = strconv.FormatInt(maxTTL.Milliseconds()/2, 10)
		args[entryArg] = strings.Join(entry, " ")
	}
	req := parseRequest(script, args)
	if r.bug != nil {
		r.bug(script, args)
	}

	r.mu.Lock()
	r.versions[req.ID] = max(r.versions[req.ID], req.Version)
	r.mu.Unlock()

	req.Start = time.Since(r.epoch)
	value, err := r.server.Eval(context.Background(), source, keys, args)
	req.End = time.Since(r.epoch)
	if err != nil {
		r.t.Errorf("%+v: %v", req, err)
		return nil, err
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	req.Overtaken = req.Version < r.versions[req.ID]
	got := parseReply(value)
	r.history = append(r.history, operation(req, got))
	r.counts[script+" "+statusNames[got.Status]]++
	return value, nil
}

func operation(req request, got reply) porcupine.Operation {
	return porcupine.Operation{Input: req, Output: got, Call: int64(req.Start), Return: int64(req.End)}
}

var scriptHeader = regexp.MustCompile(`^(acquire|check|extend|setttl|wake|release)\.lua:`)

func scriptName(source string) string {
	for _, comment := range strings.Split(source, "\n-- ") {
		if match := scriptHeader.FindStringSubmatch(comment); match != nil {
			return match[1]
		}
	}
	panic("unknown script")
}

// The indexes of the scripts' arguments.
const (
	idArg = 0

	// acquire.lua
	modeArg, acquireTTLArg, tokensArg, entryArg, ticketArg = 1, 2, 4, 5, 7

	// extend.lua and setttl.lua
	extendTTLArg, versionArg, mayShortenArg = 1, 4, 5

	// release.lua
	minHoldArg, tombstoneArg = 3, 4
)

func parseRequest(script string, args []string) request {
	number := func(args []string, i int) (n int64) {
		if i < len(args) { // arguments at the end are omitted if they are 0
			n, _ = strconv.ParseInt(args[i], 10, 64)
		}
		return n
	}
	millis := func(args []string, i int) time.Duration { return time.Duration(number(args, i)) * time.Millisecond }

	req := request{Script: script, ID: args[idArg]}
	switch script {
	case "acquire":
		req.Mode, req.TTL = args[modeArg], millis(args, acquireTTLArg)
		req.Tokens, req.Ticket = number(args, tokensArg), number(args, ticketArg)
		if len(args) > entryArg {
			req.ClaimWindow = millis(strings.Fields(args[entryArg]), 1)
		}
	case "extend":
		req.TTL = millis(args, extendTTLArg)
	case "setttl":
		req.TTL, req.Version = millis(args, extendTTLArg), number(args, versionArg)
		req.MayShorten = number(args, mayShortenArg) == 1
	case "release":
		req.TTL, req.LeavesTombstone = millis(args, minHoldArg), number(args, tombstoneArg) == 1
	}
	return req
}

func parseReply(value any) reply {
	array, isArray := value.([]any)
	if !isArray {
		array = []any{value}
	}
	var fields [5]int64
	for i, field := range array {
		if _, isObstacle := field.([]any); !isObstacle {
			fields[i] = field.(int64)
		}
	}

	if fields[0] == queued {
		return reply{Status: queued, Ticket: fields[1], Position: fields[2]}
	}
	return reply{Status: fields[0], Token: fields[1], Slot: fields[2]}
}
