package redistest

import (
	"context"
	"errors"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlatch/redlatch/internal/testkit/want"
)

func TestPausedServerRepliesOnlyAfterResume(t *testing.T) {
	forEachKind(t, allKinds, func(t *testing.T, kind Kind) {
		servers := Start(t, 2, &Config{Kind: kind})
		Do(t, servers[0].Pause)
		Do(t, servers[0].Pause)

		replied := make(chan error, 1)
		go func() {
			_, err := send(t.Context(), servers[0].Addr(), "PING")
			replied <- err
		}()
		wantReply(t, servers[1], "PONG", "PING")
		select {
		case err := <-replied:
			t.Fatalf("PING returned %v during the pause", err)
		case <-time.After(200 * time.Millisecond):
		}

		Do(t, servers[0].Resume)
		if err := <-replied; err != nil {
			t.Errorf("PING after Resume: %v", err)
		}
	})
}

func TestKilledServerRestartsWithItsData(t *testing.T) {
	forEachKind(t, allKinds, func(t *testing.T, kind Kind) {
		testKillAndRestart(t, Start(t, 1, &Config{Kind: kind, AppendOnly: true})[0])
	})
}

func testKillAndRestart(t *testing.T, s *Server) {
	wantReply(t, s, "OK", "SET", "key", "value")
	Do(t, s.Pause)
	Do(t, s.Kill)
	if err := checkRefused(s.Addr()); err != nil {
		t.Error(err)
	}
	want.ErrorIs(t, s.Resume(t.Context()), errKilled)

	Do(t, s.Restart)
	wantReply(t, s, "value", "GET", "key")
	Do(t, s.RestartEmpty)
	wantReply(t, s, nil, "GET", "key")
}

// Until a child process has executed its program, it has a copy of each listener of its parent.
func TestEmbeddedServerRestartsWhileProcessesStart(t *testing.T) {
	s := Start(t, 1, &Config{Kind: Embedded})[0]

	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	wg.Go(func() {
		defer cancel()
		for i := 0; i < 50 && ctx.Err() == nil; i++ {
			if err := exec.Command("go", "version").Run(); err != nil {
				t.Error(err)
				return
			}
		}
	})

	for ctx.Err() == nil {
		Do(t, s.Restart)
	}
}

// Docker Desktop and rootless engines publish ports instead of sharing the host's network.
func TestContainerWorksWithPublishedPort(t *testing.T) {
	needKind(t, containerKind)
	image := imageWithoutExposedPorts(t)
	original := findEngine
	t.Cleanup(func() { findEngine = original })
	findEngine = func() (engine, error) {
		found, err := original()
		found.hostNetwork = false
		return found, err
	}

	testKillAndRestart(t, Start(t, 1, &Config{Kind: Containers, Image: image, AppendOnly: true})[0])
	_, err := openCluster(t.Context(), &Config{Kind: containerKind})
	want.ErrorIs(t, err, errUnsupported)
}

// imageWithoutExposedPorts copies the files of the default image into a new one.
func imageWithoutExposedPorts(t *testing.T) Image {
	source := Start(t, 1, &Config{Kind: containerKind, Image: Redis80})[0].instance.(*container).name
	archive := filepath.Join(t.TempDir(), "image.tar")
	docker(t, "export", "--output", archive, source)

	image := "127.0.0.1/redlatch/unexposed:" + source
	docker(t, "import", "--change", `ENTRYPOINT ["redis-server"]`, "--change", "WORKDIR /data", archive, image)
	t.Cleanup(func() { docker(t, "rmi", image) })
	return Image(image)
}

func TestRestartLosesDataByDefault(t *testing.T) {
	forEachKind(t, allKinds, func(t *testing.T, kind Kind) {
		s := Start(t, 1, &Config{Kind: kind})[0]
		wantReply(t, s, "OK", "SET", "key", "value")
		Do(t, s.Restart)
		wantReply(t, s, nil, "GET", "key")
	})
}

func TestEmbeddedServerKeepsTime(t *testing.T) {
	s := Start(t, 1, &Config{Kind: Embedded})[0]
	const hasUptime = `return string.find(redis.call('INFO', 'server'), 'uptime_in_seconds:%d') and 1`
	wantReply(t, s, int64(1), "EVAL", hasUptime, "0")

	wantReply(t, s, "OK", "SET", "key", "value", "PX", "50")
	eventually(t, func() error {
		if value, err := send(t.Context(), s.Addr(), "GET", "key"); value != nil || err != nil {
			return errors.Join(errors.New("the key has not expired"), err)
		}
		return nil
	})
}

// Releasing a port twice would close whichever file has received its descriptor meanwhile.
func TestConcurrentClosesWaitForOneReleaseOfThePort(t *testing.T) {
	g, err := Open(t.Context(), 1, &Config{Kind: Embedded})
	want.NoError(t, err)
	s := g.Servers()[0]
	defer s.releasePort()

	var releases atomic.Int64
	s.releasePort = func() {
		time.Sleep(100 * time.Millisecond) // so that the calls overlap
		releases.Add(1)
	}

	var wg sync.WaitGroup
	for range 2 {
		wg.Go(func() {
			if err := g.Close(); err != nil {
				t.Error(err)
			}
			if n := releases.Load(); n != 1 {
				t.Errorf("Close returned after %d releases of the port, want 1", n)
			}
		})
	}
	wg.Wait()
}

func TestArgsReachTheServer(t *testing.T) {
	forEachKind(t, realKinds, func(t *testing.T, kind Kind) {
		s := Start(t, 1, &Config{Kind: kind, Args: []string{"--requirepass", "secret"}})[0]
		wantReply(t, s, "OK", "AUTH", "secret")

		_, err := Open(t.Context(), 1, &Config{Kind: kind, Args: []string{"--no-such-flag", "1"}})
		want.ErrorContains(t, err, "no-such-flag")
	})
}

func TestImagesHaveTheirVersions(t *testing.T) {
	t.Parallel()
	needKind(t, containerKind)
	for _, image := range stableImages {
		if s := Start(t, 1, &Config{Kind: containerKind, Image: image})[0]; !image.matches(s.Version()) {
			t.Errorf("image %s runs %s", image, s.Version())
		}
	}
}
