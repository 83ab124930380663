package script

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// An argument stands where the Lua has its name.
func TestArgumentsStandWhereTheirNamesDo(t *testing.T) {
	h := Hold{Kind: Mutex, ID: "id", Expiry: 5 * time.Millisecond, Keys: []string{"hold", "line"}}
	place := Ticket{"ticket", 6, 7 * time.Microsecond}
	for _, tt := range []struct {
		name string
		call Call
		want map[string]string
	}{
		{"acquire", h.Acquire(1, 1, 0, place),
			map[string]string{"fence": "1", "run": "1", "guard": "0", "ticket": "ticket", "place": "6", "waited": "7"}},
		{"extend", h.Extend(1), map[string]string{"fence": "1"}},
		{"repair", h.Repair(1, "ticket", 2), map[string]string{"fence": "1", "ticket": "ticket", "latest": "2"}},
		{"release", h.Release(0, "mine", 2*time.Millisecond, place),
			map[string]string{"ticket": "mine", "rest": "2", "successor": "ticket", "place": "6", "waited": "7"}},
		{"ask", h.Ask("channel", "message"), map[string]string{"channel": "channel", "message": "message"}},
		{"inspect", h.Inspect(1), map[string]string{"page": "1"}},
	} {
		first, _, _ := strings.Cut(tt.call.Script.source, "\n")
		names := strings.Split(strings.TrimSuffix(strings.TrimPrefix(first, "local "), " = unpack(ARGV)"), ", ")
		tt.want["kind"], tt.want["id"], tt.want["expiry"] = "m", "id", "5"
		_, args := tt.call.words()
		if len(names) != len(args) {
			t.Fatalf("%s: got %q for %q", tt.name, args, names)
		}
		for name, want := range tt.want {
			if got := args[slices.Index(names, name)]; got != want {
				t.Errorf("%s: %s is %q, want %q", tt.name, name, got, want)
			}
		}
	}
}

func TestReplyToAcquire(t *testing.T) {
	for _, tt := range []struct {
		reply Reply
		want  Answer
	}{
		{Reply{1, 9, 7, 3}, Answer{Granted: true, Token: 7, Slot: 3, Place: -1}},
		{Reply{0, 9, 250, 2, 1, 7}, Answer{Slot: -1, Left: 250 * time.Millisecond, Place: 2, Joined: true, By: 7}},
		{Reply{-3, 9, 8000}, Answer{Slot: -1, Place: -1, Guard: 8 * time.Second}},
	} {
		if got, err := tt.reply.Acquired(); err != nil || got != tt.want {
			t.Errorf("%v: got %+v, %v, want %+v", tt.reply, got, err, tt.want)
		}
	}
	for _, r := range []Reply{{0}, {1}, {1 << 53}, {1, 9}, {1, 9, -1, -1}, {1, 9, 7, -2}, {1, 9, 7, 1 << 31}, {0, 9, -2, 0, 0, 0}, {0, 9, 0, 0}, {-3, 9, -1}, {2, 9, 0, 0}} {
		if got, err := r.Acquired(); err == nil {
			t.Errorf("%v is read as %+v", r, got)
		}
	}
}

func TestReplyToInspect(t *testing.T) {
	reply := Reply{1, 9, 3, 1, 2, 250, 1, 7, 'r'<<40 | 'e'<<32 | 'p'<<24 | 'o'<<16 | 'r'<<8 | 't', 's', 3, 400, 1, 0}
	got, err := reply.Inspected()
	want := []Present{
		{ID: "reports", Shared: true, Time: 250 * time.Millisecond, Slot: 1},
		{Waits: true, Time: 400 * time.Microsecond, Slot: -1, Called: true},
	}
	if err != nil || got.Limit != 3 || !got.More || !slices.Equal(got.Present, want) {
		t.Errorf("got %+v, %v, want %+v", got, err, want)
	}
	for n := range reply {
		if got, err := reply[:n].Inspected(); err == nil && n != 4 && n != 10 {
			t.Errorf("%v is read as %+v", reply[:n], got)
		}
	}
}
