package servers_test

import (
	"context"
	"testing"

	"github.com/redis/rueidis"

	"github.com/redlatch/redlatch"
	rueidisadapter "github.com/redlatch/redlatch/adapters/rueidis"
)

// When a pipelining connection returns to its pool, rueidis sends commands of its own, and panics if the server
// refuses them. Any connection may start pipelining by chance; AlwaysPipelining makes that certain.
func TestBusyServerDoesNotMakeRueidisPanic(t *testing.T) {
	t.Parallel()
	primary, replica := startServer(t), startServer(t)
	replica.follow(t, primary)

	client, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{primary.Addr()}, AlwaysPipelining: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	lock := newProvider(t, &redlatch.Options{MinReplicas: 1}, rueidisadapter.New(client)).Mutex("m")
	mustRelease(t, mustLock(t, lock))

	primary.do(t, "CONFIG", "SET", "lua-time-limit", "10")
	go primary.control.Eval(context.Background(), "while true do end", nil) // until it is killed
	eventually(t, "the server is busy", func() bool { return mentions(primary.control.Ping(t.Context()).Err(), "BUSY") })
	mustFailTemporarily(t, lock, "BUSY")

	primary.do(t, "SCRIPT", "KILL")
	eventually(t, "the script has ended", func() bool { return primary.control.Ping(t.Context()).Err() == nil })
	mustRelease(t, mustLock(t, lock))
}
