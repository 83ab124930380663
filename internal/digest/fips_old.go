//go:build !go1.26

package digest

// withoutFIPSEnforcement calls f and ignores its panic, since Go 1.24 and 1.25 have no way to allow SHA-1. The digest
// is then all zeros, which no server knows, so each call is repeated with the script's source.
func withoutFIPSEnforcement(f func()) {
	defer func() { _ = recover() }()
	f()
}
