package redlatch

import (
	"errors"
	"math"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/cluster"
)

func TestOptionsDefaults(t *testing.T) {
	for name, opts := range map[string]*Options{"nil": nil, "zero": {}} {
		got, err := opts.resolve(1)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if got.Expiry != 30*time.Second || got.ExtensionCadence != 10*time.Second || got.MinValidity != 27*time.Second ||
			got.MinBusyWait != 10*time.Millisecond || got.MaxBusyWait != 800*time.Millisecond || got.KeyPrefix != "" || got.RestartGuard != 0 {
			t.Errorf("%s: got %+v, want the defaults that Options names", name, got)
		}
		if host, pid, _ := strings.Cut(got.Label, "/"); host == "" || pid != strconv.Itoa(os.Getpid()) || len(got.Label) > 31 {
			t.Errorf("%s: got the label %q, want machine and process", name, got.Label)
		}
	}
	opts := &Options{Expiry: time.Second}
	if _, err := opts.resolve(1); err != nil || opts.MinValidity != 0 || opts.ExtensionCadence != 0 || opts.Label != "" {
		t.Errorf("got %v, and the caller's options are now %+v, want them unchanged", err, opts)
	}
}

// idle is a node that nobody asks.
type idle struct{ core.Scripter }

func TestOptionsBounds(t *testing.T) {
	const ms, year = time.Millisecond, 8760 * time.Hour
	for _, tt := range []struct {
		name string
		opts Options
		want []string // in the error: field, value, bound; nil: there is no error
	}{
		{"expiry, least", Options{Expiry: 100 * ms}, nil},
		{"expiry, too short", Options{Expiry: 100*ms - 1}, []string{"Options.Expiry", "99.999999ms", "100ms"}},
		{"expiry, most", Options{Expiry: year}, nil},
		{"expiry, too long", Options{Expiry: year + 1}, []string{"Options.Expiry", "8760h0m0.000000001s", "8760h0m0s"}},

		{"validity, least", Options{Expiry: time.Second, MinValidity: 13 * ms, ExtensionCadence: ms}, nil},
		{"validity, not above the drift", Options{Expiry: time.Second, MinValidity: 12 * ms}, []string{"Options.MinValidity", "12ms", "12.000001ms"}},
		{"validity, most", Options{Expiry: time.Second, MinValidity: 983 * ms}, nil},
		{"validity, too long", Options{Expiry: time.Second, MinValidity: 983*ms + 1}, []string{"Options.MinValidity", "983.000001ms", "983ms (Expiry - drift - 5ms)"}},

		{"cadence, least", Options{ExtensionCadence: 1}, nil},
		{"cadence, negative", Options{ExtensionCadence: -1}, []string{"Options.ExtensionCadence", "-1ns", "1ns"}},
		{"cadence, most", Options{Expiry: time.Second, MinValidity: 500 * ms, ExtensionCadence: 488 * ms}, nil},
		{"cadence, too long", Options{Expiry: time.Second, MinValidity: 500 * ms, ExtensionCadence: 488*ms + 1}, []string{"Options.ExtensionCadence", "488.000001ms", "488ms"}},
		{"cadence, default too long", Options{Expiry: 3 * time.Second, MinValidity: time.Second}, []string{"Options.ExtensionCadence", "1s", "968ms"}},

		{"busy wait, least", Options{MinBusyWait: 1, MaxBusyWait: 1}, nil},
		{"busy wait, negative", Options{MinBusyWait: -1}, []string{"Options.MinBusyWait", "-1ns", "1ns"}},
		{"busy wait, above the default maximum", Options{MinBusyWait: time.Second}, []string{"Options.MinBusyWait", "1s", "800ms"}},
		{"busy wait, below the default minimum", Options{MaxBusyWait: ms}, []string{"BusyWait", "10ms", "1ms"}},

		{"label, none", Options{Label: "-"}, nil},
		{"label, longest", Options{Label: strings.Repeat("x", 31)}, nil},
		{"label, any letters", Options{Label: "Küche 2, Ofen"}, nil},
		{"label, too long", Options{Label: strings.Repeat("x", 32)}, []string{"Options.Label", "32 bytes", "at most 31"}},
		{"label, two lines", Options{Label: "a\nb"}, []string{"Options.Label", `"a\nb"`, "printed"}},
		{"label, no text", Options{Label: "\xff"}, []string{"Options.Label", `"\xff"`, "printed"}},

		{"guard, least", Options{Expiry: 20 * time.Second, RestartGuard: 20 * time.Second}, nil},
		{"guard, shorter than the expiry", Options{Expiry: 20 * time.Second, RestartGuard: 20*time.Second - 1}, []string{"Options.RestartGuard", "19.999999999s", "20s"}},
		{"guard, least with a short expiry", Options{Expiry: time.Second, RestartGuard: 7 * time.Second}, nil},
		{"guard, too short", Options{Expiry: time.Second, RestartGuard: 6 * time.Second}, []string{"Options.RestartGuard", "6s", "7s"}},

		{"by message", Options{GrantByMessage: true}, nil},
		{"by message, with a guard", Options{GrantByMessage: true, RestartGuard: time.Minute}, []string{"Options.GrantByMessage", "1m0s", "no guard"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			p, err := New(&tt.opts, idle{})
			if tt.want == nil {
				if err != nil {
					t.Errorf("got %v, want no error", err)
				}
				return
			}
			if p != nil || !errors.Is(err, ErrInvalid) {
				t.Fatalf("got %v, %v, want %v", p, err, ErrInvalid)
			}
			for _, want := range tt.want {
				if !strings.Contains(err.Error(), want) {
					t.Errorf("got %q, want it to name %q", err, want)
				}
			}
		})
	}
}

func TestGrantByMessageNeedsOneNode(t *testing.T) {
	_, err := New(&Options{GrantByMessage: true}, &idle{}, &idle{}, &idle{})
	if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), "Options.GrantByMessage is set with 3 nodes") {
		t.Errorf("got %v, want %v that names the option and the nodes", err, ErrInvalid)
	}
}

// FuzzOptions gives any values to the options. Either they are refused, and the error names field and bound, or they
// satisfy every rule.
func FuzzOptions(f *testing.F) {
	const ms = int64(time.Millisecond)
	f.Add(int64(0), int64(0), int64(0), int64(0), int64(0), int64(0))
	f.Add(100*ms, 92*ms, 89*ms, int64(1), int64(1), 7000*ms)
	f.Add(100*ms, 93*ms, int64(0), int64(0), int64(0), int64(0))
	f.Add(int64(1)<<62, int64(1)<<62, int64(1)<<62, int64(1)<<62, int64(1)<<62, int64(1)<<62)
	f.Add(int64(math.MinInt64), int64(math.MinInt64), int64(math.MaxInt64), int64(math.MinInt64), int64(math.MaxInt64), int64(math.MinInt64))
	f.Fuzz(func(t *testing.T, expiry, minValidity, cadence, minWait, maxWait, guard int64) {
		given := Options{
			Expiry: time.Duration(expiry), MinValidity: time.Duration(minValidity), ExtensionCadence: time.Duration(cadence),
			MinBusyWait: time.Duration(minWait), MaxBusyWait: time.Duration(maxWait), RestartGuard: time.Duration(guard),
		}
		got, err := given.resolve(1)
		if err != nil {
			if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), "Options.") || !strings.Contains(err.Error(), "wanted") {
				t.Errorf("got %v, want %v that names field and bound", err, ErrInvalid)
			}
			return
		}
		for name, d := range map[string][2]time.Duration{
			"Expiry": {given.Expiry, got.Expiry}, "MinValidity": {given.MinValidity, got.MinValidity},
			"ExtensionCadence": {given.ExtensionCadence, got.ExtensionCadence}, "MinBusyWait": {given.MinBusyWait, got.MinBusyWait},
			"MaxBusyWait": {given.MaxBusyWait, got.MaxBusyWait}, "RestartGuard": {given.RestartGuard, got.RestartGuard},
		} {
			if d[0] != 0 && d[1] != d[0] {
				t.Errorf("%s was corrected from %v to %v", name, d[0], d[1])
			}
		}
		drift := cluster.Drift(got.Expiry)
		for rule, kept := range map[string]bool{
			"Expiry is from 100ms to a year":                      got.Expiry >= 100*time.Millisecond && got.Expiry <= 8760*time.Hour,
			"MinValidity is from the drift to Expiry less it":     got.MinValidity > drift && got.MinValidity <= got.Expiry-drift-5*time.Millisecond,
			"ExtensionCadence is at most MinValidity - drift":     got.ExtensionCadence > 0 && got.ExtensionCadence <= got.MinValidity-drift,
			"0 < MinBusyWait <= MaxBusyWait":                      got.MinBusyWait > 0 && got.MinBusyWait <= got.MaxBusyWait,
			"RestartGuard is 0 or at least Expiry and 7s":         got.RestartGuard == 0 || got.RestartGuard >= max(got.Expiry, 7*time.Second),
			"sums and multiples that the library needs are small": 2*got.Expiry > 0 && 8*got.MaxBusyWait > 0 && got.RestartGuard+got.Expiry > 0,
		} {
			if !kept {
				t.Errorf("%+v was accepted, but not: %s", got, rule)
			}
		}
	})
}
