//go:build unix

package redistest

import (
	"os/exec"
	"syscall"
)

// startWatchdog arranges for a shell script to run with args if this process exits before calling
// stop. That cleans up after a test binary that times out, is interrupted or is killed.
//
// The watchdog is a shell that waits for its standard input to close. It has a session of its own,
// so that signals from the terminal do not reach it.
func startWatchdog(script string, args ...string) (stop func(), err error) {
	cmd := exec.Command("sh", append([]string{"-c", "read -r _; " + script, "watchdog"}, args...)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if _, err := cmd.StdinPipe(); err != nil { // cmd keeps the pipe open until Wait
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	return func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	}, nil
}
