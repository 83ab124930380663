package goredis

import (
	"context"

	"github.com/redis/go-redis/v9"
)

// Subscribe implements [core.Subscriber].
func (s *Scripter) Subscribe(ctx context.Context, channel string, ready func(), deliver func(message string)) error {
	sub := s.client.Subscribe(ctx)
	defer sub.Close()

	// Receive ignores cancellation, so interrupt it by closing the subscription.
	stop := context.AfterFunc(ctx, func() {
		defer logPanic()
		_ = sub.Close()
	})
	defer stop()

	if err := sub.Subscribe(ctx, channel); err != nil {
		return err
	}
	for {
		message, err := sub.Receive(ctx)
		if err != nil {
			return err
		}
		switch message := message.(type) {
		case *redis.Subscription:
			ready()
		case *redis.Message:
			deliver(message.Payload)
		}
	}
}
