package rueidis

import (
	"cmp"
	"context"
	"io"
	"sync"

	"github.com/redis/rueidis"
)

// Subscribe implements [core.Subscriber]. It uses a dedicated connection, because Client.Receive would
// reconnect silently.
func (s *Scripter) Subscribe(ctx context.Context, channel string, ready func(), deliver func(message string)) error {
	// The connection must never be released to the pool. The client would clean it up with commands of its own, and
	// panic on one of its goroutines if the server refused them, as it does with BUSY or MISCONF.
	conn, _ := s.client.Dedicate()
	closeConn := sync.OnceFunc(conn.Close)
	defer closeConn()

	// The client calls hooks on its own goroutine, which may still be running when the connection is closed.
	var mu sync.Mutex
	returned := false
	unlessReturned := func(callback func()) {
		mu.Lock()
		defer mu.Unlock()
		if !returned {
			callback()
		}
	}
	defer unlessReturned(func() { returned = true })

	ended := conn.SetPubSubHooks(rueidis.PubSubHooks{
		OnMessage: func(m rueidis.PubSubMessage) {
			unlessReturned(func() { deliver(m.Message) })
		},
		OnSubscription: func(sub rueidis.PubSubSubscription) {
			if sub.Kind == "subscribe" {
				unlessReturned(ready)
			}
		},
	})

	// A cluster client dials only now, and with RESP2 any client may, which ctx must not interrupt; see dial.go. Once the
	// client has a connection, closing that ends the command.
	stop := context.AfterFunc(ctx, closeConn)
	err := conn.Do(uninterrupted{ctx}, conn.B().Subscribe().Channel(channel).Build()).Error()
	stop()
	if err != nil {
		return cmp.Or(ctx.Err(), err)
	}

	select {
	case err := <-ended:
		return cmp.Or(ctx.Err(), err, io.EOF)
	case <-ctx.Done():
		return ctx.Err()
	}
}
