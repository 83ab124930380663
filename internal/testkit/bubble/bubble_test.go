//go:build race

package bubble

import (
	"runtime"
	"testing"

	"github.com/redlatch/redlatch/internal/testkit/want"
)

func TestRaceDetectorGetsOneProcessor(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))

	Test(t, func(t *testing.T) { want.Equal(t, "processors in the bubble", runtime.GOMAXPROCS(0), 1) })
	want.Equal(t, "processors afterwards", runtime.GOMAXPROCS(0), 2)
}
