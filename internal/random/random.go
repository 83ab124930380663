// Package random is where the library's randomness comes from, so that a simulation can
// replay a run from a seed.
package random

import (
	crand "crypto/rand"
	"encoding/hex"
	"math/rand/v2"
	"sync/atomic"
	"time"
)

// A Source replaces the randomness of this package.
type Source interface {
	Bits() [16]byte
	Below(d time.Duration) time.Duration
}

var replaced atomic.Pointer[Source]

// Replace takes all randomness from a source until the returned function is called. Only simulations do that.
func Replace(s Source) (restore func()) {
	before := replaced.Swap(&s)
	return func() { replaced.Store(before) }
}

// ID returns 128 random bits in hexadecimal, and what they are to end with, of which there is room
// for 32 bytes. Owners must not be guessable or repeated.
func ID(end string) string {
	var bits [16]byte
	if s := replaced.Load(); s != nil {
		bits = (*s).Bits()
	} else {
		crand.Read(bits[:])
	}
	var text [64]byte
	hex.Encode(text[:32], bits[:])
	return string(text[:32+copy(text[32:], end)])
}

// Below returns a duration from 0 to d, d excluded.
func Below(d time.Duration) time.Duration {
	if s := replaced.Load(); s != nil {
		return (*s).Below(d)
	}
	return rand.N(d)
}

// Around returns a duration from half of d to one and a half of it.
func Around[D ~int64](d D) D { return d/2 + D(Below(time.Duration(d)+1)) }
