package resp

import (
	"bufio"
	"context"
	"errors"
	"net"
	"reflect"
	"strings"
	"testing"
	"time"
)

func TestReadDecodesEveryType(t *testing.T) {
	const input = "*7\r\n+OK\r\n-ERR no\r\n:-5\r\n$4\r\na\r\nb\r\n$-1\r\n*-1\r\n*1\r\n$0\r\n\r\n"
	want := []any{"OK", Error("ERR no"), int64(-5), "a\r\nb", nil, nil, []any{""}}

	got, err := Read(bufio.NewReader(strings.NewReader(input)))
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("Read() = %#v, %v; want %#v", got, err, want)
	}
}

func TestReadRejectsMalformedInput(t *testing.T) {
	for _, input := range []string{"", "\n", ":1", ":x\r\n", "%1\r\n", "$3\r\nab", "*2\r\n:1\r\n"} {
		if got, err := Read(bufio.NewReader(strings.NewReader(input))); err == nil {
			t.Errorf("Read(%q) = %#v; want an error", input, got)
		}
	}
}

func TestDoEndsWithItsContext(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()

	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Millisecond)
	defer cancel()
	if _, err := Do(ctx, silent.Addr().String(), "PING"); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("Do() = %v; want the context's error", err)
	}
}
