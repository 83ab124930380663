package guide

// docs/testing-your-code.md shows or links to these tests.

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/conformance/redistest"
	"github.com/redlatch/redlatch/redlatchtest"
	"github.com/redlatch/redlatch/schedule"
)

func TestDigestIsSentOnceAnHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mutex := redlatchtest.New(t, nil).Mutex("digest")
		sent := 0
		send := func(context.Context) error { sent++; return nil }

		for range 24 {
			for range 3 { // replicas, whose clocks are a minute apart
				if err := schedule.Once(t.Context(), mutex, 10*time.Minute, send); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Minute)
			}
			time.Sleep(57 * time.Minute)
		}
		if sent != 24 {
			t.Errorf("sent %d digests in a day, want 24", sent)
		}
	})
}

func TestCompactionStopsWhenRedisFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &redlatchtest.Node{}
		locks := redlatchtest.New(t, nil, node)

		err := compactIfIdle(t.Context(), locks, func(ctx context.Context) error {
			node.Fail(nil)
			<-ctx.Done() // after 30 s of virtual time
			return ctx.Err()
		})
		if !errors.Is(err, redlatch.ErrLost) {
			t.Errorf("got %v, want ErrLost", err)
		}
	})
}

func TestLocksWorkWhileOneOfThreeServersHangs(t *testing.T) {
	servers := redistest.Start(t, 3, nil)

	var clients []*redis.Client
	for _, server := range servers {
		client := redis.NewClient(&redis.Options{Addr: server.Addr()})
		defer client.Close()
		clients = append(clients, client)
	}
	locks, err := newProvider(clients...)
	if err != nil {
		t.Fatal(err)
	}
	defer locks.Close()

	redistest.Do(t, servers[0].Pause)
	defer redistest.Do(t, servers[0].Resume)
	if err := locks.Ping(t.Context()); err != nil {
		t.Error(err)
	}
}
