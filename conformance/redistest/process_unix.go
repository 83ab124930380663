//go:build unix

package redistest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
)

// processBackend runs an installed server as a child process.
type processBackend struct{}

func (processBackend) check(_ context.Context, req request) error {
	_, err := findProgram(req.image)
	return err
}

func (processBackend) start(_ context.Context, spec spec) (instance, error) {
	program, err := findProgram(spec.Image)
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "redistest-")
	if err != nil {
		return nil, err
	}
	p := &process{program: program, spec: spec, dir: dir}
	if spec.sentinelOf != 0 {
		err = os.WriteFile(filepath.Join(dir, sentinelFile), []byte(spec.sentinelConfig()), 0o600)
	}
	if err == nil {
		err = p.run()
	}
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	return p, nil
}

// A program is an installed server.
type program struct {
	path    string
	version string // as in "redis 7.0.15"
}

var installedPrograms = sync.OnceValue(func() []program {
	banner := regexp.MustCompile(`^(\w+) server v=(\S+)`)
	var programs []program
	for _, name := range []string{"redis-server", "valkey-server"} {
		output, _ := exec.Command(name, "--version").Output()
		if match := banner.FindStringSubmatch(string(output)); match != nil {
			programs = append(programs, program{path: name, version: strings.ToLower(match[1]) + " " + match[2]})
		}
	}
	return programs
})

// findProgram returns the installed server that matches image. An empty image matches any.
func findProgram(image Image) (program, error) {
	for _, p := range installedPrograms() {
		if image == "" || image.matches(p.version) {
			return p, nil
		}
	}
	return program{}, fmt.Errorf("%s is not installed", cmp.Or(string(image), "redis-server"))
}

// A process is a server that runs as a child process.
type process struct {
	program program
	spec    spec
	dir     string

	// These describe the most recent run.
	cmd    *exec.Cmd
	exited chan struct{}
}

// logFile receives the server's output, in its working directory.
const logFile = "server.log"

func (p *process) run() error {
	log, err := os.Create(filepath.Join(p.dir, logFile))
	if err != nil {
		return err
	}
	defer log.Close()

	cmd := exec.Command(p.program.path, p.spec.args()...)
	cmd.Dir = p.dir
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C is for our process to handle
	if err := cmd.Start(); err != nil {
		return err
	}

	// If this process dies, the watchdog kills the server and removes its directory.
	stopWatchdog, err := startWatchdog(`kill -KILL "$1"; rm -rf "$2"`, strconv.Itoa(cmd.Process.Pid), p.dir)
	if err != nil {
		return errors.Join(err, cmd.Process.Kill(), cmd.Wait())
	}

	exited := make(chan struct{})
	p.cmd, p.exited = cmd, exited
	go func() {
		defer close(exited)
		_ = cmd.Wait() // exitError reports the outcome
		stopWatchdog()
	}()
	return nil
}

func (p *process) addr() string { return p.spec.addr() }

func (p *process) exitError(context.Context) error {
	select {
	case <-p.exited:
		output, _ := os.ReadFile(filepath.Join(p.dir, logFile))
		return fmt.Errorf("the server exited (%v):\n%s", p.cmd.ProcessState, output)
	default:
		return nil
	}
}

func (p *process) pause(ctx context.Context) error {
	if err := p.cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	// The signal is asynchronous. Where there is a /proc, wait until it has taken effect.
	return poll(ctx, func() error {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.cmd.Process.Pid))
		if err == nil && !strings.Contains(string(status), "State:\tT") {
			return errors.New("the process is still running")
		}
		return nil
	})
}

func (p *process) resume(context.Context) error { return p.cmd.Process.Signal(syscall.SIGCONT) }

func (p *process) kill(ctx context.Context) error {
	if err := p.cmd.Process.Kill(); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	select {
	case <-p.exited:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (p *process) restart(_ context.Context, empty bool) error {
	if empty {
		if err := errors.Join(os.RemoveAll(p.dir), os.Mkdir(p.dir, 0o700)); err != nil {
			return err
		}
	}
	return p.run()
}

func (p *process) remove() error {
	return errors.Join(p.kill(context.Background()), os.RemoveAll(p.dir))
}
