//go:build unix

package chaos_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlatch/redlatch/conformance/redistest"
	"github.com/redlatch/redlatch/internal/testkit/resp"
)

// A server is a Redis server into which faults are injected.
type server struct {
	*redistest.Server
	inUse sync.Mutex // held during a fault
}

// command runs a command on a new connection.
func command(addr string, args ...any) (any, error) { return commandAs("", addr, args...) }

func commandAs(password, addr string, args ...any) (any, error) {
	client := redis.NewClient(&redis.Options{Addr: addr, Password: password, ReadTimeout: time.Minute, MaxRetries: -1})
	defer client.Close()
	return client.Do(context.Background(), args...).Result()
}

// do is the server's workload.CommandFunc.
func (s *server) do(args ...string) (any, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	return resp.Do(ctx, s.Addr(), args...)
}

// send returns a function that runs a command and discards the reply.
func (s *server) send(args ...any) func() error {
	return func() error {
		_, err := command(s.Addr(), args...)
		return err
	}
}

// onAll returns a function that applies one of the fault methods of redistest.Server to the servers. A busy
// container engine may need several tries.
func onAll(servers []*server, method func(*redistest.Server, context.Context) error) func() error {
	return func() error {
		return concurrently(servers, func(s *server) error {
			return retry(func() error { return method(s.Server, context.Background()) })
		})
	}
}

// outages are the faults that make some servers unreachable together.
func outages(subject string, servers ...*server) []fault {
	pause, resume := onAll(servers, (*redistest.Server).Pause), onAll(servers, (*redistest.Server).Resume)
	kill, restart := onAll(servers, (*redistest.Server).Kill), onAll(servers, (*redistest.Server).Restart)
	return []fault{
		{name: subject + " paused", maxDuration: 2 * expiry, begin: pause, end: resume, servers: servers},
		{name: subject + " killed", maxDuration: expiry, begin: kill, end: restart, servers: servers},
	}
}

// instant returns a fault that consists of one command, which replies with the number of things it has broken.
func (s *server) instant(name string, args ...any) fault {
	return fault{name: name, servers: []*server{s}, begin: func() error {
		reply, err := command(s.Addr(), args...)
		if reply == int64(0) {
			return errNoEffect
		}
		return err
	}}
}

func (s *server) disconnections() []fault {
	return []fault{
		s.instant("clients disconnected", "CLIENT", "KILL", "TYPE", "normal"),
		s.instant("subscribers disconnected", "CLIENT", "KILL", "TYPE", "pubsub"),
	}
}

// evictScript deletes a random key on which no guarantee depends. Waiters join the queue again by themselves. The
// clock replaces a token that is more than a second old, but versions keep a delayed Extend from shortening a lock.
const evictScript = `
local time, expendable = redis.call('TIME'), {}
for _, key in ipairs(redis.call('KEYS', '*')) do
  local role = string.match(key, '[:|](%a+)$')
  local isOldState = role == 'state' and (redis.call('HGET', key, 'token') or 0) / 1e6 < time[1] - 2
    and not string.find(table.concat(redis.call('HKEYS', key)), 'version:')
  if role == 'queue' or role == 'waiters' or isOldState then table.insert(expendable, key) end
end
if #expendable == 0 then return 0 end
return redis.call('DEL', expendable[time[2] % #expendable + 1])`

// rejectionArgs are the flags that a server needs for its rejections.
var rejectionArgs = []string{"--enable-protected-configs", "local"}

// rejections are the states in which a server keeps its data but rejects writes.
func (s *server) rejections() []fault {
	set := func(name, value string) func() error { return s.send("CONFIG", "SET", name, value) }

	// Saving fails if the file has the name of a directory.
	saveAs := func(file string) func() error {
		save := func() error { return retry(s.send("BGSAVE")) }
		return inSequence(set("save", "3600 1"), set("dbfilename", file), save)
	}

	const password = "changed"
	changePassword := func() error {
		if err := s.send("ACL", "SETUSER", "default", "resetpass", ">"+password)(); err != nil {
			return err
		}
		_, err := commandAs(password, s.Addr(), "CLIENT", "KILL", "TYPE", "normal")
		return err
	}
	removePassword := func() error {
		_, err := commandAs(password, s.Addr(), "ACL", "SETUSER", "default", "nopass")
		return err
	}

	startEndlessScript := infallible(func() {
		go func() { _, _ = command(s.Addr(), "EVAL", "while true do end", 0) }() // until it is killed
	})

	return []fault{
		s.rejection("OOM", set("maxmemory", "1"), set("maxmemory", "0")),
		s.rejection("MISCONF", saveAs("appendonlydir"), inSequence(saveAs("dump.rdb"), set("save", ""))),
		s.rejection("NOREPLICAS", set("min-replicas-to-write", "1"), set("min-replicas-to-write", "0")),
		s.rejection("READONLY", s.send("REPLICAOF", "127.0.0.1", "1"), s.send("REPLICAOF", "NO", "ONE")),
		s.rejection("NOAUTH", changePassword, removePassword),
		s.rejection("BUSY", inSequence(set("lua-time-limit", "50"), startEndlessScript), s.send("SCRIPT", "KILL")),
	}
}

// rejection returns a fault that checks that the server really starts and stops replying with the error code.
func (s *server) rejection(code string, begin, end func() error) fault {
	write := s.send("SET", "probe", "", "PX", 1)
	isRejecting := func() error {
		if err := write(); err == nil || !strings.HasPrefix(err.Error(), code) {
			return errors.Join(fmt.Errorf("a write did not fail with %s", code), err)
		}
		return nil
	}

	f := fault{name: "server replies " + code, maxDuration: 3 * expiry / 2, servers: []*server{s}}
	f.begin = inSequence(begin, func() error { return retry(isRejecting) })
	f.end = inSequence(end, func() error { return retry(write) })
	if code == "BUSY" {
		f.maxDuration = expiry / 4 // it takes up a processor
	}
	return f
}

// independentServerFaults are all the faults of a server that is a node by itself.
func (s *server) independentServerFaults() schedule {
	evict := s.instant("key evicted", "EVAL", evictScript, 0)
	return schedule{4 * time.Second, slices.Concat(
		outages("server", s), outages("server", s), s.disconnections(), s.rejections(), []fault{evict},
	)}
}

// inSequence returns a function that calls the steps until one fails.
func inSequence(steps ...func() error) func() error {
	return func() error {
		for _, step := range steps {
			if err := step(); err != nil {
				return err
			}
		}
		return nil
	}
}
