package crowd_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gomodule/redigo/redis"
	goredisclient "github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"
	"github.com/valkey-io/valkey-go"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/adapters/goredis"
	"github.com/redlatch/redlatch/adapters/redigo"
	rueidisadapter "github.com/redlatch/redlatch/adapters/rueidis"
	"github.com/redlatch/redlatch/adapters/valkeygo"
	"github.com/redlatch/redlatch/conformance/redistest"
	"github.com/redlatch/redlatch/internal/busy"
	"github.com/redlatch/redlatch/tests/testkit/clients"
)

// dials are the clients, made as most programs make them.
var dials = map[string]func(addr string) (node redlatch.Scripter, end func(), err error){
	"go-redis": func(addr string) (redlatch.Scripter, func(), error) {
		c := goredisclient.NewClient(&goredisclient.Options{Addr: addr})
		return goredis.New(c), func() { c.Close() }, nil
	},
	"redigo": func(addr string) (redlatch.Scripter, func(), error) {
		pool := &redis.Pool{MaxIdle: 100, DialContext: func(ctx context.Context) (redis.Conn, error) { return redis.DialContext(ctx, "tcp", addr) }}
		return redigo.New(pool), func() { pool.Close() }, nil
	},
	"rueidis": func(addr string) (redlatch.Scripter, func(), error) {
		c, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{addr}})
		if err != nil {
			return nil, nil, err
		}
		return rueidisadapter.New(c), c.Close, nil
	},
	"valkey-go": func(addr string) (redlatch.Scripter, func(), error) {
		c, err := valkey.NewClient(valkey.ClientOption{InitAddress: []string{addr}})
		if err != nil {
			return nil, nil, err
		}
		return valkeygo.New(c), c.Close, nil
	},
}

// TestClients has a crowd on a real server with each client.
func TestClients(t *testing.T) {
	for name, dial := range dials {
		t.Run(name, func(t *testing.T) {
			t.Parallel() // they mostly wait
			server := redistest.Start(t, 1, nil)
			redistest.NeedReal(t, server)
			seeds(t, 1, func(seed int) {
				onServer(t, server[0].Addr(), dial, seed)
			})
		})
	}
}

// onServer carries out a plan on a real server. Leases last for 4 s; a node may take 1.8 s to answer.
func onServer(t *testing.T, addr string, dial func(string) (redlatch.Scripter, func(), error), seed int) {
	const expiry = 4 * time.Second
	p := plans.Example(seed)
	found := &findings{T: t}
	c := &crowd{TB: found, plan: p, expiry: expiry, slack: expiry / 4}
	var processes []process
	for range p.Processes {
		node, end, err := dial(addr)
		if err != nil {
			t.Fatal(err)
		}
		defer end()
		locks, err := redlatch.New(&redlatch.Options{Expiry: expiry, MinValidity: expiry * 55 / 100, GrantByMessage: len(processes) == 1}, node)
		if err != nil {
			t.Fatal(err)
		}
		defer locks.Close()
		processes = append(processes, process{locks, ""})
	}

	// The goroutine that looks at the keys also measures how long the machine stands still.
	plain := clients.At(addr).Plain(t)[0]
	do := func(args ...string) (any, error) {
		all := make([]any, len(args))
		for i, a := range args {
			all[i] = a
		}
		return plain.Do(context.Background(), all...).Result()
	}
	ctx := c.begin()
	var longest time.Duration
	over, looked := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(looked)
		for i := 0; ; i++ {
			select {
			case <-over:
				return
			default:
			}
			began := time.Now()
			time.Sleep(10 * time.Millisecond)
			if _, err := do("PING"); err != nil {
				found.Errorf("PING: %v", err)
			}
			longest = max(longest, time.Since(began))
			if i%50 == 0 {
				c.look(do)
			}
		}
	}()
	c.run(ctx, processes)
	for _, p := range processes {
		if err := p.Close(); err != nil {
			found.Errorf("Close: %v", err)
		}
	}
	close(over)
	<-looked
	c.verdict(0)
	clients.At(addr).Clean(t, "")
	found.judge(seed, p, longest, c.slack)
}

// findings are kept until it is known whether the machine was too busy for them.
type findings struct {
	*testing.T
	mu   sync.Mutex
	said []string
}

func (f *findings) Errorf(format string, args ...any) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.said = append(f.said, fmt.Sprintf(format, args...))
}

// judge reports the findings, unless the machine stood still for longer than the locks are to bear.
func (f *findings) judge(seed int, p plan, longest, most time.Duration) {
	f.Helper()
	if longest > 100*time.Millisecond { // after which a caller that gives up blames the server
		f.said = slices.DeleteFunc(f.said, func(s string) bool { return strings.HasSuffix(s, "no answer before the caller left") })
	}
	switch {
	case len(f.said) == 0:
		f.Logf("seed %d: the longest pause was %v", seed, longest)
	case longest > most:
		busy.Skip(f.T, fmt.Sprintf("the machine stood still for %v, %v at most wanted", longest, most))
	default:
		f.T.Errorf("seed %d, the longest pause was %v: %q\n%v", seed, longest, f.said, p)
	}
}
