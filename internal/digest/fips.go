//go:build go1.26

package digest

import "crypto/fips140"

func withoutFIPSEnforcement(f func()) { fips140.WithoutEnforcement(f) }
