package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/script"
)

// A server knows the scripts that it has been sent, and answers when it is let go. A script's reply is its first argument.
type server struct {
	answer    chan struct{} // nil: at once
	mu        sync.Mutex
	known     map[string]bool
	pipelines []string // the names and keys of the commands
}

func (*server) Punctual() bool { return true }

func (*server) Route(string) string { return "" }

func (s *server) Pipeline(_ context.Context, commands [][]string) ([]any, error) {
	s.mu.Lock()
	var names []string
	replies := make([]any, len(commands))
	for i, c := range commands {
		switch {
		case c[0] != "EVALSHA":
			names, replies[i] = append(names, c[0]+" "+c[1]), int64(i)
		case !s.known[c[1]]:
			names, replies[i] = append(names, "unknown "+c[3]), core.ErrNoScript
		default:
			names, replies[i] = append(names, "script "+c[3]), []any{int64(len(c[3]))}
		}
	}
	s.pipelines = append(s.pipelines, strings.Join(names, ", "))
	s.mu.Unlock()
	if s.answer != nil {
		<-s.answer
	}
	return replies, nil
}

func (s *server) EvalSha(context.Context, string, []string, []string) ([]int64, error) {
	return nil, core.ErrNoScript
}

func (s *server) Eval(_ context.Context, source string, keys, _ []string) ([]int64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.known[script.New(source).Call(keys).Commands[0][1]] = true
	return []int64{int64(len(keys[0]))}, nil
}

// While two callers have their calls under way, later ones wait, and then go together, scripts and plain commands, each with
// its own reply. Of several scripts that the server does not know one is sent as source.
func TestCallsGoTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &server{answer: make(chan struct{}), known: map[string]bool{}}
		set := New([]core.Scripter{s}, Options{Expiry: 10 * time.Second}, nobody{})
		defer set.Close()
		lua := script.New("return #KEYS[1]")
		plain := func(key string) script.Call {
			return script.Call{
				Key:      key,
				Commands: [][]string{{"SET", key, "id", "NX"}, {"ZCARD", key + ":line"}},
				Read: func(replies []any) (script.Reply, error) {
					if len(replies) != 2 || replies[1].(int64) != replies[0].(int64)+1 {
						return nil, fmt.Errorf("the replies are %v", replies)
					}
					return script.Reply{int64(len(key))}, nil
				},
			}
		}
		var calls sync.WaitGroup
		call := func(c script.Call) {
			calls.Go(func() {
				reply, err := set.Nodes[0].RunPromptly(context.Background(), nil, c, Soon)
				if want := (script.Reply{int64(len(c.Key))}); err != nil || !slices.Equal(reply, want) {
					t.Errorf("%s: got %v, %v, want %v", c.Key, reply, err, want)
				}
			})
			synctest.Wait()
		}
		call(plain("a"))
		call(plain("bb"))
		call(lua.Call([]string{"ccc"}))
		call(plain("dddd"))
		call(lua.Call([]string{"eeeee"}))
		left := make(chan struct{})
		close(left)
		if _, err := set.Nodes[0].RunPromptly(context.Background(), left, plain("nobody"), Soon); err != ErrLeft {
			t.Errorf("got %v for a caller that left, want %v", err, ErrLeft)
		}
		close(s.answer)
		calls.Wait()
		want := []string{
			"SET a, ZCARD a:line", "SET bb, ZCARD bb:line",
			"unknown ccc, SET dddd, ZCARD dddd:line, unknown eeeee", "script eeeee",
		}
		if !slices.Equal(s.pipelines, want) {
			t.Errorf("got the pipelines %q, want %q", s.pipelines, want)
		}
	})
}

// short returns one reply.
type short struct{ server }

func (*short) Pipeline(context.Context, [][]string) ([]any, error) { return []any{int64(1)}, nil }

// A Scripter that loses a reply is in error, and not the next caller's.
func TestRepliesAreCounted(t *testing.T) {
	set := New([]core.Scripter{&short{}}, Options{Expiry: 10 * time.Second}, nobody{})
	defer set.Close()
	c := script.Call{
		Key:      "k",
		Commands: [][]string{{"GET", "k"}, {"GET", "k"}},
		Read:     func([]any) (script.Reply, error) { return nil, errors.New("read") },
	}
	if _, err := set.Nodes[0].RunPromptly(context.Background(), nil, c, Soon); err == nil || !strings.Contains(err.Error(), "1 replies to 2 commands") {
		t.Errorf("got %v, want an error that counts the replies", err)
	}
}
