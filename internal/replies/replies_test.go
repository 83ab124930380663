package replies_test

import (
	"testing"

	"github.com/redlatch/redlatch/internal/replies"
	"github.com/redlatch/redlatch/internal/testkit/want"
)

func TestUnpack(t *testing.T) {
	var number int64
	var text string
	var array []any
	want.Equal(t, "ok", replies.Unpack([]any{int64(1), "a", []any{"b"}}, &number, &text, &array), true)
	want.Equal(t, "values", []any{number, text, array}, []any{int64(1), "a", []any{"b"}})

	for _, reply := range []any{nil, "a", []any{int64(1)}, []any{int64(1), "a", "b"}, []any{"1", "a"}} {
		if replies.Unpack(reply, &number, &text) {
			t.Errorf("%#v was accepted as an integer and a string", reply)
		}
	}
}
