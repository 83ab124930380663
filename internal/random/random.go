// Package random is the library's only source of randomness, so that a simulation can replay a run
// from a seed.
package random

import (
	cryptorand "crypto/rand"
	"encoding/hex"
	"math/rand/v2"
	"sync/atomic"
	"time"
)

// A Source replaces the randomness of this package.
type Source interface {
	// Bits returns 64 bits that it has not returned before.
	Bits() [8]byte
	// Below returns a duration that is at least 0 and less than d.
	Below(d time.Duration) time.Duration
}

var replacement atomic.Pointer[Source]

// Replace takes all randomness from s until the returned function is called. It is for tests.
func Replace(s Source) (restore func()) {
	previous := replacement.Swap(&s)
	return func() { replacement.Store(previous) }
}

// HexLength is the length of the strings that [Hex] returns.
const HexLength = 16

// Hex returns 64 random bits in hexadecimal. They come from the operating system, so that clones of
// a virtual machine do not repeat each other.
func Hex() string {
	var bits [HexLength / 2]byte
	if s := replacement.Load(); s != nil {
		bits = (*s).Bits()
	} else {
		_, _ = cryptorand.Read(bits[:]) // it never returns an error
	}
	return hex.EncodeToString(bits[:])
}

// Between returns a random duration from low to high, inclusive.
func Between(low, high time.Duration) time.Duration {
	if s := replacement.Load(); s != nil {
		return low + (*s).Below(high-low+1)
	}
	return low + rand.N(high-low+1)
}
