package bench

import (
	"os"
	"sync"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
)

// While a program moves from one library to another, both take the same mutex: whoever has it, the others wait.
// REDLATCH_MIXED_FOR is for how long.
func TestMixed(t *testing.T) {
	long := 5 * time.Second
	if text := os.Getenv("REDLATCH_MIXED_FOR"); text != "" {
		var err error
		if long, err = time.ParseDuration(text); err != nil {
			t.Fatal(err)
		}
	}
	servers := open(t, 1)
	end := time.Now().Add(long)
	contenders := Select(Contenders(), func(c Contender) bool {
		return c.Waits && c.Library != "rueidislock" && c.Library != Redlatch // the one has keys of its own
	})
	// Nobody calls it when one of the others releases: so it has to ask often, as these do.
	contenders = append(contenders, Ours(&redlatch.Options{MaxBusyWait: 20 * time.Millisecond})...)
	witness := NewWitness(2 * len(contenders))
	witness.Record(true)
	var clients sync.WaitGroup
	for i := range witness.grants {
		c, err := contenders[i/2].Dial(servers.Addrs(1), nil)
		if err != nil {
			t.Fatal(err)
		}
		clients.Go(func() {
			for time.Now().Before(end) {
				witness.Want()
				err := c.Hold(t.Context(), "job", func() {
					witness.Enter(i)
					time.Sleep(time.Millisecond)
					witness.Leave(i)
				})
				if err != nil {
					t.Errorf("%v: %v", contenders[i/2], err)
					return
				}
			}
			if err := c.Close(); err != nil {
				t.Error(err)
			}
		})
	}
	clients.Wait()
	if err := witness.Err(); err != nil {
		t.Error(err)
	}
	for i, grants := range witness.grants {
		t.Logf("%v: %d holds", contenders[i/2], grants)
		if grants == 0 {
			t.Errorf("%v had nothing", contenders[i/2])
		}
	}
}
