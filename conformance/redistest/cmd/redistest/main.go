// Redistest starts servers, runs a command with their addresses in REDLATCH_ADDRS, and stops them. It serves
// the tests of modules that cannot depend on package redistest, whose variables choose the servers.
//
//	REDLATCH_IMAGE=valkey/valkey:8.1 redistest -n 3 -- go test ./...
//
// Redistest exits with the command's status, or with 2 if the servers or the command could not be
// started, or a signal killed the command. If redistest is interrupted, it interrupts the command and
// gives it ten seconds to exit.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/redlatch/redlatch/conformance/redistest"
)

var count = flag.Int("n", 1, "number of servers")

func main() {
	flag.Usage = func() {
		fmt.Fprintln(os.Stderr, "usage: [REDLATCH_SERVERS=kind] [REDLATCH_IMAGE=name] redistest [-n count] -- command...")
	}
	flag.Parse()
	if flag.NArg() == 0 {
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

	servers, err := redistest.Open(ctx, *count, nil)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, servers.Close()) }()
	fmt.Fprintln(os.Stderr, "redistest: started", servers) // scripts/conformance.sh reads this

	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.Env = append(os.Environ(), "REDLATCH_ADDRS="+strings.Join(servers.Addrs(), ","))
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = 10 * time.Second
	return cmd.Run()
}
