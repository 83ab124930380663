// Package digest computes the names under which servers cache scripts.
package digest

import (
	"crypto/fips140"
	"crypto/sha1"
	"encoding/hex"
)

// Of returns the SHA-1 digest of a script, as EVALSHA takes it. The digest protects nothing, so Of may be called
// under GODEBUG=fips140=only, where SHA-1 would otherwise panic.
func Of(script string) string {
	var sum [sha1.Size]byte
	fips140.WithoutEnforcement(func() { sum = sha1.Sum([]byte(script)) })
	return hex.EncodeToString(sum[:])
}
