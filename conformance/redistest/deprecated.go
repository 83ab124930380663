package redistest

import "testing"

// LeaveOut is the former name of [Skipf].
func LeaveOut(tb testing.TB, format string, args ...any) {
	tb.Helper()
	Skipf(tb, format, args...)
}

// Main runs the tests. It is equivalent to m.Run, which new code should call instead.
func Main(m *testing.M) int { return m.Run() }
