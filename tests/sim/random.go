package sim

import (
	"encoding/binary"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/redlatch/redlatch/internal/random"
)

// A source makes the random decisions of one part of a cluster, such as a link. A decision depends only on
// the seed, the virtual time, and how many decisions the source has already made at that time. The order in
// which goroutines run therefore matters only if they use the same source at the same instant.
type source struct {
	seed uint64

	mu      sync.Mutex
	instant time.Time // when next was last called
	calls   uint64    // how often next has been called at that instant
}

func (c *Cluster) newSource() *source {
	return &source{seed: rand.NewPCG(c.config.Seed, c.sources.Add(1)).Uint64()}
}

// next returns a new generator for the decisions about one event, such as a request.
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

// Below returns a duration in [0, d). It depends only on the seed, d and the virtual time, so the order in which
// goroutines call it does not matter.
func (s librarySource) Below(d time.Duration) time.Duration {
	return between(rand.New(rand.NewPCG(s.seed, uint64(time.Now().UnixNano()))), 0, d-1)
}

func (s librarySource) Bits() (bits [8]byte) {
	binary.BigEndian.PutUint64(bits[:], s.next().Uint64())
	return bits
}
