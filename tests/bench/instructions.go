package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"sync"
	"syscall"
	"time"
)

// Instructions is what a server executes for one lock and unlock of a free name. It hardly
// varies from run to run, whatever else the machine does.
type Instructions struct {
	Contender Contender
	Pair      float64
}

// MeasureInstructions runs each contender twice on a redis-server of its own under valgrind's
// callgrind, with few pairs and with many, and counts what the difference has cost.
func MeasureInstructions(ctx context.Context, cs []Contender, pairs int) ([]Instructions, error) {
	var results []Instructions
	for _, c := range cs {
		few, err := instructions(ctx, c, pairs/4)
		if err != nil {
			return results, fmt.Errorf("%v: %w", c, err)
		}
		many, err := instructions(ctx, c, pairs/4+pairs)
		if err != nil {
			return results, fmt.Errorf("%v: %w", c, err)
		}
		results = append(results, Instructions{c, float64(many-few) / float64(pairs)})
	}
	return results, nil
}

// collected is how callgrind tells at its end what it has counted.
var collected = regexp.MustCompile(`Collected : (\d+)`)

// instructions returns what a server executes from its start to its end that serves so many
// pairs of a contender meanwhile.
func instructions(ctx context.Context, c Contender, count int) (_ int64, err error) {
	port, err := freePort()
	if err != nil {
		return 0, err
	}
	var told bytes.Buffer
	server := exec.CommandContext(ctx, "valgrind", "--tool=callgrind", "--callgrind-out-file="+os.DevNull,
		"redis-server", "--bind", "127.0.0.1", "--port", port, "--save", "", "--appendonly", "no", "--logfile", os.DevNull)
	server.Stdout, server.Stderr = &told, &told
	if err := server.Start(); err != nil {
		return 0, fmt.Errorf("needs valgrind and redis-server: %w", err)
	}
	stop := sync.OnceValue(func() error {
		err := server.Process.Signal(syscall.SIGTERM)
		_ = server.Wait() // valgrind's status says nothing
		return err
	})
	defer func() { err = errors.Join(err, stop()) }()
	addr := "127.0.0.1:" + port
	if err := await(ctx, addr); err != nil {
		return 0, err
	}
	client, err := c.Dial([]string{addr}, nil)
	if err != nil {
		return 0, err
	}
	err = errors.Join(pairs(ctx, client, names(c.String()), count), client.Close())
	if err != nil {
		return 0, err
	}
	if err := stop(); err != nil {
		return 0, err
	}
	found := collected.FindSubmatch(told.Bytes())
	if found == nil {
		return 0, fmt.Errorf("callgrind has not said what it counted: %q", told.String())
	}
	return strconv.ParseInt(string(found[1]), 10, 64)
}

// freePort returns a port that nobody listens on.
func freePort() (string, error) {
	l, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	defer l.Close()
	_, port, err := net.SplitHostPort(l.Addr().String())
	return port, err
}

// await returns when the server accepts connections.
func await(ctx context.Context, addr string) error {
	for end := time.Now().Add(30 * time.Second); ; sleep(ctx, 50*time.Millisecond) {
		conn, err := net.DialTimeout("tcp", addr, time.Second)
		if err == nil {
			return conn.Close()
		}
		if ctx.Err() != nil || time.Now().After(end) {
			return err
		}
	}
}
