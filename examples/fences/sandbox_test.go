//go:build unix

package fences_test

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

// nobody is the conventional ID of the unprivileged user and group.
const nobody = 65534

// A sandbox runs a database server in a temporary directory.
type sandbox struct {
	t    *testing.T
	dir  string
	user *syscall.Credential // nil for the current user
}

func newSandbox(t *testing.T) *sandbox {
	dir, err := os.MkdirTemp("", "fence") // t.TempDir is private, and may be too long for a socket's path
	check(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })

	box := &sandbox{t: t, dir: dir}
	if os.Getuid() == 0 { // PostgreSQL refuses to run as root
		box.user = &syscall.Credential{Uid: nobody, Gid: nobody}
		check(t, os.Chown(dir, nobody, nobody))
	}
	return box
}

// find looks for a program in PATH and in the places where Debian installs servers.
func (b *sandbox) find(program string) string {
	if path, err := exec.LookPath(program); err == nil {
		return path
	}
	for _, dir := range []string{"/usr/sbin", "/usr/lib/postgresql/*/bin"} {
		if paths, _ := filepath.Glob(filepath.Join(dir, program)); len(paths) > 0 {
			return paths[len(paths)-1]
		}
	}

	if os.Getenv("CI") != "" {
		b.t.Fatalf("%s is not installed", program)
	}
	b.t.Skipf("%s is not installed", program)
	return ""
}

// command returns a command that is stopped when the test ends, and whose output goes to the test's log.
func (b *sandbox) command(program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(b.t.Context(), b.find(program), args...)
	cmd.Dir, cmd.SysProcAttr = b.dir, &syscall.SysProcAttr{Credential: b.user}
	cmd.Stdout, cmd.Stderr = b.t.Output(), b.t.Output()
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = 20 * time.Second
	return cmd
}

func (b *sandbox) run(program string, args ...string) {
	if err := b.command(program, args...).Run(); err != nil {
		b.t.Fatalf("%s: %v", program, err)
	}
}

func (b *sandbox) start(program string, args ...string) {
	cmd := b.command(program, args...)
	if err := cmd.Start(); err != nil {
		b.t.Fatalf("%s: %v", program, err)
	}
	b.t.Cleanup(func() { cmd.Wait() })
}

// await calls ping until the server has started.
func (b *sandbox) await(ping func(context.Context) error) {
	ctx, cancel := context.WithTimeout(b.t.Context(), time.Minute)
	defer cancel()
	for err := ping(ctx); err != nil; err = ping(ctx) {
		if ctx.Err() != nil {
			b.t.Fatalf("the server did not start: %v", err)
		}
		time.Sleep(50 * time.Millisecond)
	}
}
