package leaktest

import (
	"os"
	"os/signal"
	"strings"
	"testing"
	"time"
)

// TestMain also shows that Check passes when only the goroutines of package os/signal are left.
func TestMain(m *testing.M) { os.Exit(Check(m.Run())) }

func leak(started chan<- struct{}, stop <-chan struct{}) {
	close(started)
	<-stop
}

func TestLeakedGoroutineIsReported(t *testing.T) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt)
	defer signal.Stop(signals)

	started, stop := make(chan struct{}), make(chan struct{})
	go leak(started, stop)
	defer close(stop)
	<-started

	var out strings.Builder
	if code := check(0, time.Millisecond, &out); code != 1 {
		t.Errorf("exit code = %d, want 1", code)
	}
	if got := out.String(); !strings.Contains(got, "leaktest.leak(") || strings.Contains(got, "signal_recv") {
		t.Errorf("output = %q, want the leaked goroutine but not that of os/signal", got)
	}
	if code := check(0, timeout, &out, "leaktest.leak(", "testing.(*M).Run("); code != 0 {
		t.Errorf("with that goroutine ignored, exit code = %d", code)
	}
}

func TestExitCodeOfFailedTestsIsKept(t *testing.T) {
	if code := Check(3); code != 3 {
		t.Errorf("Check(3) = %d", code)
	}
}
