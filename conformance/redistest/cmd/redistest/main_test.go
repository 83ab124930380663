//go:build unix

package main

import (
	"bufio"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redlatch/redlatch/conformance/redistest"
	"github.com/redlatch/redlatch/internal/testkit/testenv"
	"github.com/redlatch/redlatch/internal/testkit/want"
)

// The test binary acts as the command if this variable is set.
const runMainVariable = "REDISTEST_RUN_MAIN"

func TestMain(m *testing.M) {
	if os.Getenv(runMainVariable) != "" {
		main()
		return
	}
	testenv.ChooseServers()
	os.Exit(m.Run())
}

func command(kind redistest.Kind, args ...string) *exec.Cmd {
	cmd := exec.Command(os.Args[0], args...)
	cmd.Env = append(os.Environ(), runMainVariable+"=1", "REDLATCH_SERVERS="+string(kind))
	return cmd
}

func TestCommandGetsAddressesAndSetsTheExitStatus(t *testing.T) {
	cmd := command(redistest.Embedded, "-n", "2", "--", "sh", "-c", `echo "$REDLATCH_ADDRS"; exit 7`)
	output, _ := cmd.Output()

	if got := string(output); strings.Count(got, "127.0.0.1:") != 2 {
		t.Errorf("the command printed %q; want two addresses", got)
	}
	if got := cmd.ProcessState.ExitCode(); got != 7 {
		t.Errorf("exit status = %d; want 7", got)
	}
}

func TestServersAreRemovedAfterASignal(t *testing.T) {
	configured := redistest.Kind(os.Getenv("REDLATCH_SERVERS"))
	for _, kind := range []redistest.Kind{configured, redistest.Process} {
		for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
			t.Run(string(kind)+"/"+signal.String(), func(t *testing.T) {
				t.Parallel()
				g, err := redistest.Open(t.Context(), 1, &redistest.Config{Kind: kind}) // checks that kind is available
				if err != nil {
					redistest.Skipf(t, "%v", err)
				}
				defer g.Close()

				cmd, addr := startIdleCommand(t, kind)
				if !accepts(addr) {
					t.Fatalf("no server is listening on %q", addr)
				}
				want.NoError(t, cmd.Process.Signal(signal))
				for start := time.Now(); accepts(addr); time.Sleep(20 * time.Millisecond) {
					if time.Since(start) > time.Minute {
						t.Fatal("the server is still running")
					}
				}
			})
		}
	}
}

// startIdleCommand runs redistest with a command that waits until the test ends.
func startIdleCommand(t *testing.T, kind redistest.Kind) (cmd *exec.Cmd, addr string) {
	cmd = command(kind, "--", "sh", "-c", `echo "$REDLATCH_ADDRS"; read -r _`)
	stdin, _ := cmd.StdinPipe()
	stdout, _ := cmd.StdoutPipe()
	want.NoError(t, cmd.Start())
	t.Cleanup(func() {
		_ = stdin.Close()
		_ = cmd.Wait()
	})
	addr, _ = bufio.NewReader(stdout).ReadString('\n')
	return cmd, strings.TrimSpace(addr)
}

func accepts(addr string) bool {
	conn, err := net.Dial("tcp", addr)
	if err == nil {
		_ = conn.Close()
	}
	return err == nil
}
