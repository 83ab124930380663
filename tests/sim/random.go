package sim

import (
	"encoding/binary"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/redlatch/redlatch/internal/random"
)

// A source makes the random decisions of one part of a cluster, such as a link. They depend on the seed and
// the virtual time rather than on earlier decisions, so the order in which goroutines run rarely matters.
type source struct {
	seed uint64

	mu      sync.Mutex
	instant time.Time // of the last call of next
	calls   uint64    // of next at that instant
}

func (c *Cluster) newSource() *source {
	return &source{seed: rand.NewPCG(c.config.Seed, c.sources.Add(1)).Uint64()}
}

// next returns a generator for something that is happening now.
func (s *source) next() *rand.Rand {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now := time.Now(); !now.Equal(s.instant) {
		s.instant, s.calls = now, 0
	}
	s.calls++
	return rand.New(rand.NewPCG(s.seed+s.calls, uint64(s.instant.UnixNano())))
}

// between returns a duration from low to high, inclusive.
func between(rng *rand.Rand, low, high time.Duration) time.Duration {
	return low + time.Duration(rng.Int64N(int64(max(high-low, 0))+1))
}

// SeedLibrary makes the library's IDs and jitter follow from the cluster's seed, until the returned function is
// called. This affects the whole process, so tests that use it must not run in parallel.
func (c *Cluster) SeedLibrary() (restore func()) {
	return random.Replace(librarySource{c.newSource()})
}

// A librarySource implements random.Source.
type librarySource struct{ *source }

// Below gives all goroutines the same jitter at one instant, so that it does not matter which is first.
func (s librarySource) Below(d time.Duration) time.Duration {
	return between(rand.New(rand.NewPCG(s.seed, uint64(time.Now().UnixNano()))), 0, d-1)
}

func (s librarySource) Bits() (bits [8]byte) {
	binary.BigEndian.PutUint64(bits[:], s.next().Uint64())
	return bits
}
