package cli

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/internal/testkit/want"
	"github.com/redlatch/redlatch/owned"
)

func TestOnlyAnOutageIsWaitedForAndNotForever(t *testing.T) {
	for cause, wait := range map[error]time.Duration{
		io.EOF: defaultOutageTimeout,
		errors.New("WRONGPASS invalid username-password pair"): 0,
	} {
		synctest.Test(t, func(t *testing.T) {
			a, start := &app{stderr: escapingWriter{io.Discard}}, time.Now()
			_, err := a.waitOutOutage(t.Context(), func(context.Context) (owned.Record, error) {
				return owned.Record{}, &redlatch.NodeError{Err: cause}
			})
			want.ErrorIs(t, err, cause)
			want.Equal(t, "exit code", exitCode(err), exitUnavailable)
			want.Equal(t, "wait", time.Since(start), wait)
		})
	}
}
