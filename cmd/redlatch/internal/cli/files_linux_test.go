package cli

import (
	"context"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/redlatch/redlatch/internal/testkit/want"
)

func TestPipeIsReadOnceAndCannotBlockASignal(t *testing.T) {
	r, w, err := os.Pipe()
	want.NoError(t, err)
	defer r.Close()
	defer time.AfterFunc(10*time.Second, func() { w.Close() }).Stop() // so that a failure does not hang
	var files fileReader
	path := fmt.Sprint("/dev/fd/", r.Fd())

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = files.read(ctx, path)
	want.ErrorIs(t, err, context.Canceled)

	w.WriteString("text")
	w.Close()
	for range 2 {
		text, err := files.read(t.Context(), path)
		want.NoError(t, err)
		want.Equal(t, "text", text, "text")
	}
}
