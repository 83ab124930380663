// Redistest starts servers, runs a command with their addresses in its environment, and stops them.
//
//	redistest -n 3 -image valkey-8.1 -- go test ./...
//
// The command's environment has these variables:
//
//   - REDLATCH_ADDRS: the comma-separated addresses of the standalone servers.
//   - REDLATCH_KIND: how the standalone servers run: containers, process (child processes), embedded
//     (miniredis), or addrs (already running, and listed in REDLATCH_ADDRS).
//   - REDLATCH_CLUSTER_ADDRS: with -cluster, the addresses of the Cluster's nodes.
//   - REDLATCH_SENTINEL_ADDRS, REDLATCH_SENTINEL_NAME: with -sentinel, the addresses of the sentinels
//     and the name under which they monitor the primary.
//
// Redistest exits with the command's status, or with 2 if the servers or the command could not be
// started, or a signal killed the command. If redistest is interrupted, it interrupts the command and
// gives it ten seconds to exit.
//
// With -images, it only builds the named container images, or the default ones, if they are missing.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/redlatch/redlatch/conformance/redistest"
)

var (
	count       = flag.Int("n", 1, "number of standalone servers; may be 0")
	cluster     = flag.Bool("cluster", false, "also start a Cluster of three primaries")
	sentinel    = flag.Bool("sentinel", false, "also start a primary, two replicas and three sentinels")
	appendOnly  = flag.Bool("appendonly", false, "turn on persistence")
	image       = flag.String("image", "", "redis-6.0, redis-7.0, redis-8.0, valkey-8.1, valkey-9 or a local image")
	kind        = flag.String("kind", "", "addrs, containers, process or embedded (default: the first available)")
	buildImages = flag.Bool("images", false, "build missing container images and exit")
)

func main() {
	flag.Usage = func() {
		fmt.Fprintln(os.Stderr, "usage: redistest [flags] -- command [argument...]")
		fmt.Fprintln(os.Stderr, "       redistest -images [image...]")
		flag.PrintDefaults()
	}
	flag.Parse()
	if flag.NArg() == 0 && !*buildImages {
		flag.Usage()
		os.Exit(2)
	}

	err := run(flag.Args())
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.Exited() {
		os.Exit(exit.ExitCode())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "redistest:", strings.TrimPrefix(err.Error(), "redistest: "))
		os.Exit(2)
	}
}

func run(args []string) (err error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()

	if *buildImages {
		var images []redistest.Image
		for _, name := range args {
			images = append(images, redistest.Image(name))
		}
		return redistest.PrepareImages(ctx, images...)
	}

	var servers deployment
	defer func() { err = errors.Join(err, servers.close()) }()
	if err := servers.start(ctx); err != nil {
		return err
	}

	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.Env = append(os.Environ(), servers.env...)
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = 10 * time.Second
	return cmd.Run()
}

// A deployment is all the servers that the flags request.
type deployment struct {
	env     []string
	closers []io.Closer
}

func (d *deployment) start(ctx context.Context) error {
	cfg := &redistest.Config{Kind: redistest.Kind(*kind), Image: redistest.Image(*image), AppendOnly: *appendOnly}
	if *count != 0 {
		g, err := redistest.Open(ctx, *count, cfg)
		if err != nil {
			return err
		}
		d.add(g, g.String(), "REDLATCH_ADDRS", g.Addrs())
		d.env = append(d.env, "REDLATCH_KIND="+string(g.Kind()))
	}
	if *cluster {
		g, err := redistest.OpenCluster(ctx, cfg)
		if err != nil {
			return err
		}
		d.add(g, "a Cluster of "+g.String(), "REDLATCH_CLUSTER_ADDRS", g.Addrs())
	}
	if *sentinel {
		s, err := redistest.OpenSentinel(ctx, cfg)
		if err != nil {
			return err
		}
		d.add(s, "a primary, two replicas and three sentinels", "REDLATCH_SENTINEL_ADDRS", s.Addrs())
		d.env = append(d.env, "REDLATCH_SENTINEL_NAME="+s.Name())
	}
	return nil
}

func (d *deployment) add(servers io.Closer, description, variable string, addrs []string) {
	fmt.Fprintln(os.Stderr, "redistest: started", description)
	d.closers = append(d.closers, servers)
	d.env = append(d.env, variable+"="+strings.Join(addrs, ","))
}

func (d *deployment) close() error {
	var errs []error
	for _, c := range d.closers {
		errs = append(errs, c.Close())
	}
	return errors.Join(errs...)
}
