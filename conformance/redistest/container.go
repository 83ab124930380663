package redistest

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/pkg/stdcopy"
	mobycontainer "github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"
	"github.com/testcontainers/testcontainers-go"
	"github.com/testcontainers/testcontainers-go/log"
)

// containerBackend runs servers in a container engine.
type containerBackend struct{}

func (containerBackend) check(_ context.Context, req request) error {
	engine, err := findEngine()
	if errors.Is(err, errRemoteEngine) {
		return fmt.Errorf("%w\nStart the servers yourself, and pass their addresses to conformance.Run, "+
			"or in REDLATCH_ADDRS to a test that calls conformance.Addrs", err)
	}
	if err != nil {
		return fmt.Errorf("%w\nStart Docker, or set REDLATCH_SERVERS=process to use an installed redis-server", err)
	}
	if req.linked && !engine.hostNetwork {
		return fmt.Errorf("containers that connect to each other need host networking: %w\n"+
			"Set REDLATCH_SERVERS=process to use an installed redis-server", errUnsupported)
	}
	return nil
}

func (containerBackend) start(ctx context.Context, spec spec) (instance, error) {
	engine, err := findEngine()
	if err != nil {
		return nil, err
	}
	c := &container{engine: engine, spec: spec, name: "redistest-" + rand.Text()[:12]}

	// The second attempt is for a container that the engine was still creating during the first.
	c.stopWatchdog, err = startWatchdog(`export DOCKER_HOST="$1"; shift; "$@"; sleep 2; "$@"`,
		engine.host, "docker", "rm", "--force", "--volumes", c.name)
	if err != nil {
		return nil, err
	}
	if err := c.create(ctx); err != nil {
		return nil, errors.Join(err, c.remove())
	}
	return c, nil
}

// An engine describes the local container engine.
type engine struct {
	host        string
	hostNetwork bool // containers can share this machine's loopback interface
}

// errRemoteEngine means that servers would listen on another machine's loopback interface, out of our reach.
var errRemoteEngine = errors.New("the container engine is not local")

func isRemote(host string) bool {
	return host != "" && !strings.HasPrefix(host, "unix:") && !strings.HasPrefix(host, "npipe:")
}

var findEngine = sync.OnceValues(func() (engine, error) {
	// Inside a container, testcontainers-go would otherwise connect through the default gateway.
	setDefaultEnv("TESTCONTAINERS_HOST_OVERRIDE", "127.0.0.1")
	// Our watchdog does the job of its reaper, and needs no second image.
	setDefaultEnv("TESTCONTAINERS_RYUK_DISABLED", "true")
	log.SetDefault(log.NewNoopLogger())

	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	var found engine
	err := withDocker(ctx, func(docker *client.Client) error {
		result, err := docker.Info(ctx, client.InfoOptions{})
		desktop := strings.Contains(result.Info.OperatingSystem, "Desktop")
		rootless := slices.Contains(result.Info.SecurityOptions, "name=rootless")
		found = engine{host: docker.DaemonHost(), hostNetwork: runtime.GOOS == "linux" && !desktop && !rootless}
		return err
	})

	requested := os.Getenv("DOCKER_HOST")
	switch host := cmp.Or(requested, found.host); {
	case isRemote(host):
		return engine{}, fmt.Errorf("%w: %s", errRemoteEngine, host)
	case err != nil:
		return engine{}, fmt.Errorf("no container engine is running: %w", err)
	case requested != "" && requested != found.host: // testcontainers-go fell back to another engine
		return engine{}, fmt.Errorf("no container engine is running at %s", requested)
	}
	return found, nil
})

func setDefaultEnv(name, value string) {
	if os.Getenv(name) == "" {
		_ = os.Setenv(name, value)
	}
}

// withDocker calls f with a new client. A shared client would keep idle connections, whose
// goroutines would show up in the caller's leak checks.
func withDocker(ctx context.Context, f func(*client.Client) error) error {
	docker, err := testcontainers.NewDockerClientWithOpts(ctx)
	if err != nil {
		return err
	}
	defer docker.Close()
	return f(docker.Client)
}

// A container is a server that runs in a container.
type container struct {
	engine       engine
	spec         spec
	name         string
	stopWatchdog func()
}

func (c *container) create(ctx context.Context) error {
	req := testcontainers.ContainerRequest{
		Name:               c.name,
		Image:              string(cmp.Or(c.spec.Image, Redis80)),
		Cmd:                c.spec.args(),
		HostConfigModifier: func(host *mobycontainer.HostConfig) { host.NetworkMode = "host" },
	}
	if !c.engine.hostNetwork {
		// Listen on the container's own interface, and publish the port on our loopback interface.
		req.Cmd = append(req.Cmd, "--bind", "0.0.0.0", "--port", "6379", "--protected-mode", "no")
		req.ExposedPorts = []string{"6379/tcp"} // otherwise testcontainers-go publishes the ports that the image exposes
		req.HostConfigModifier = func(host *mobycontainer.HostConfig) {
			binding := network.PortBinding{HostIP: netip.MustParseAddr("127.0.0.1"), HostPort: strconv.Itoa(c.spec.port)}
			host.PortBindings = network.PortMap{network.MustParsePort("6379/tcp"): {binding}}
		}
	}
	if c.spec.sentinelOf != 0 {
		req.Files = []testcontainers.ContainerFile{{
			Reader:            strings.NewReader(c.spec.sentinelConfig()),
			ContainerFilePath: "/data/" + sentinelFile,
			FileMode:          0o666, // the sentinel rewrites it
		}}
	}
	_, err := testcontainers.GenericContainer(ctx,
		testcontainers.GenericContainerRequest{ContainerRequest: req, Started: true})
	if err != nil {
		return fmt.Errorf("image %s: %w\nIf it cannot be pulled, set REDLATCH_IMAGE to a copy in your own registry, "+
			"or REDLATCH_SERVERS=process to use an installed redis-server", req.Image, err)
	}
	return nil
}

func (c *container) addr() string { return c.spec.addr() }

func (c *container) exitError(ctx context.Context) error {
	return withDocker(ctx, func(docker *client.Client) error {
		result, err := docker.ContainerInspect(ctx, c.name, client.ContainerInspectOptions{})
		if err != nil || result.Container.State.Running {
			return err
		}
		var output strings.Builder
		logs, err := docker.ContainerLogs(ctx, c.name,
			client.ContainerLogsOptions{ShowStdout: true, ShowStderr: true, Tail: "10"})
		if err == nil {
			defer logs.Close()
			_, _ = stdcopy.StdCopy(&output, &output, logs)
		}
		return fmt.Errorf("the server exited with status %d:\n%s", result.Container.State.ExitCode, &output)
	})
}

func (c *container) pause(ctx context.Context) error {
	return withDocker(ctx, func(docker *client.Client) (err error) {
		// On a busy machine, the engine sometimes gives up with "unable to freeze".
		for range 3 {
			if _, err = docker.ContainerPause(ctx, c.name, client.ContainerPauseOptions{}); err == nil {
				break
			}
		}
		return err
	})
}

func (c *container) resume(ctx context.Context) error {
	return withDocker(ctx, func(docker *client.Client) error {
		_, err := docker.ContainerUnpause(ctx, c.name, client.ContainerUnpauseOptions{})
		return err
	})
}

func (c *container) kill(ctx context.Context) error {
	err := withDocker(ctx, func(docker *client.Client) error {
		_, err := docker.ContainerKill(ctx, c.name, client.ContainerKillOptions{Signal: "SIGKILL"})
		return err
	})
	if err != nil && c.exitError(ctx) == nil {
		return err
	}

	// The engine may reply before the server has exited, and its proxy for a published port exits later still.
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	return poll(ctx, func() error {
		if c.exitError(ctx) == nil {
			return errors.New("the container is still running")
		}
		if conn, err := net.DialTimeout("tcp", c.addr(), time.Second); err == nil {
			return errors.Join(errors.New("the port still accepts connections"), conn.Close())
		}
		return ctx.Err() // both checks also pass if ctx has ended
	})
}

func (c *container) restart(ctx context.Context, empty bool) error {
	if empty {
		if err := c.removeFromEngine(ctx); err != nil {
			return err
		}
		return c.create(ctx)
	}
	return withDocker(ctx, func(docker *client.Client) error {
		_, err := docker.ContainerStart(ctx, c.name, client.ContainerStartOptions{})
		return err
	})
}

func (c *container) removeFromEngine(ctx context.Context) error {
	return withDocker(ctx, func(docker *client.Client) error {
		_, err := docker.ContainerRemove(ctx, c.name, client.ContainerRemoveOptions{Force: true, RemoveVolumes: true})
		if errdefs.IsNotFound(err) {
			return nil
		}
		return err
	})
}

func (c *container) remove() error {
	defer c.stopWatchdog()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	return c.removeFromEngine(ctx)
}
