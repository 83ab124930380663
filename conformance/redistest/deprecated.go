package redistest

import "testing"

// Main runs the tests. It is equivalent to m.Run, which new code should call instead.
func Main(m *testing.M) int { return m.Run() }
