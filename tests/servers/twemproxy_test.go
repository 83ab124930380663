package servers_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/conformance/redistest"
	"github.com/redlatch/redlatch/election"
	"github.com/redlatch/redlatch/internal/testkit/want"
)

// While its server is down, twemproxy replies with errors such as "ERR Connection refused". They look
// permanent, but must end nothing that is waiting. twemproxy has no Pub/Sub, so waiters poll.
//
// The test uses redigo, because the other clients start with HELLO, at which twemproxy closes the connection.
func TestWaitersSurviveRestartBehindTwemproxy(t *testing.T) {
	t.Parallel()
	s := startServers(t, 1, &redistest.Config{AppendOnly: true})[0]
	e := startTwemproxy(t, s)
	newMutex := func(name string) *redlatch.Mutex {
		return newProvider(t, frequentExtensions(), redigoClient.dial(t, e)).Mutex(name)
	}

	lease := mustLock(t, newMutex("job"))
	queued := redigoClient.startQueuedWaiter(t, redlatch.Options{}, e, "job")

	redistest.Do(t, s.Kill)
	mustFailTemporarily(t, newMutex("free"), "ERR")
	ready := startWaiter(t, redlatch.WaitForReady(newMutex("free")))
	ctx, resign := context.WithCancel(testContext(t))
	defer resign()
	var elected bool
	office, campaign := newMutex("leader"), make(chan error, 1)
	go func() {
		campaign <- election.Run(ctx, office, func(context.Context, *redlatch.Lease) error {
			elected = true
			resign()
			return nil
		})
	}()
	time.Sleep(time.Second) // so that the holder, the waiters and the candidate meet the outage
	redistest.Do(t, s.Restart)

	awaitExtension(t, lease)
	mustRelease(t, lease)
	mustRelease(t, queued.mustAcquire(t), ready.mustAcquire(t))
	if err := <-campaign; !elected {
		t.Errorf("the candidate was never elected: %v", err)
	}
}

const twemproxyConfig = `locks:
  listen: 127.0.0.1:%s
  redis: true
  hash_tag: "{}"
  servers:
    - %s:1
`

func startTwemproxy(t *testing.T, s *server) endpoint {
	t.Helper()
	path, err := exec.LookPath("nutcracker")
	if err != nil {
		redistest.Skipf(t, "twemproxy (nutcracker) is not installed")
	}

	port, configFile := freePort(t), filepath.Join(t.TempDir(), "twemproxy.yml")
	want.NoError(t, os.WriteFile(configFile, fmt.Appendf(nil, twemproxyConfig, port, s.Addr()), 0o600))
	cmd := exec.Command(path, "--conf-file", configFile, "--stats-addr", "127.0.0.1", "--stats-port", freePort(t))
	want.NoError(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})

	addr := "127.0.0.1:" + port
	eventually(t, "twemproxy listens", func() bool {
		conn, err := net.Dial("tcp", addr)
		return err == nil && conn.Close() == nil
	})
	return endpointAt(addr)
}

func freePort(t *testing.T) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	want.NoError(t, err)
	defer listener.Close()
	_, port, _ := net.SplitHostPort(listener.Addr().String())
	return port
}
