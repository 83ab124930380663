package redigo

import (
	"context"

	"github.com/gomodule/redigo/redis"
)

// Subscribe implements [core.Subscriber]. It dials a connection of its own, because a pooled one would be
// missing from the pool for as long as anything waits.
func (s *Scripter) Subscribe(ctx context.Context, channel string, ready func(), deliver func(message string)) error {
	conn, err := s.dial(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()

	stop := context.AfterFunc(ctx, func() {
		defer func() { _ = recover() }() // if conn is the application's wrapper, it could not recover here itself
		_ = conn.Close()
	})
	defer stop()

	sub := redis.PubSubConn{Conn: conn}
	if err := sub.Subscribe(channel); err != nil {
		return err
	}
	for {
		switch message := receive(sub).(type) {
		case error:
			return message
		case redis.Subscription:
			ready()
		case redis.Message:
			deliver(string(message.Data))
		}
	}
}

func (s *Scripter) dial(ctx context.Context) (redis.Conn, error) {
	if s.pool.DialContext != nil {
		return s.pool.DialContext(ctx)
	}
	return s.pool.Dial()
}

// receive waits for the next message without the connection's read timeout, if the connection allows that.
func receive(sub redis.PubSubConn) any {
	if _, ok := sub.Conn.(redis.ConnWithTimeout); ok {
		return sub.ReceiveWithTimeout(0)
	}
	return sub.Receive()
}
