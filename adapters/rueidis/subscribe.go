package rueidis

import (
	"cmp"
	"context"
	"io"

	"github.com/redis/rueidis"
)

// Subscribe implements [core.Subscriber]. It uses a dedicated connection, because Client.Receive would
// reconnect silently.
func (s *Scripter) Subscribe(ctx context.Context, channel string, ready func(), deliver func(message string)) error {
	conn, release := s.client.Dedicate()
	defer release()
	defer conn.Close() // no message may reach the connection's next user

	ended := conn.SetPubSubHooks(rueidis.PubSubHooks{
		OnMessage: func(m rueidis.PubSubMessage) { deliver(m.Message) },
		OnSubscription: func(sub rueidis.PubSubSubscription) {
			if sub.Kind == "subscribe" {
				ready()
			}
		},
	})
	if err := conn.Do(ctx, conn.B().Subscribe().Channel(channel).Build()).Error(); err != nil {
		return err
	}

	select {
	case err := <-ended:
		return cmp.Or(err, io.EOF)
	case <-ctx.Done():
		return ctx.Err()
	}
}
