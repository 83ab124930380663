package scan

import (
	"testing"

	"github.com/redlatch/redlatch/internal/keys"
)

func FuzzSiblingKeyLeadsBackToLock(f *testing.F) {
	for _, prefix := range []string{"", "app:", "{app}:", "}"} {
		for _, name := range []string{"", "job", "{tag}job", "a}b", "{}", "{", "x:", "x::", "x|", "{x}:rw", "a}:b"} {
			f.Add(prefix, name)
		}
	}

	f.Fuzz(func(t *testing.T, prefix, name string) {
		if keys.IsReserved(prefix + name) {
			t.Skip("the name cannot be locked")
		}
		for lockType, endings := range suffixes {
			for _, suffix := range endings {
				key, want := keys.SiblingPrefix(prefix+name)+suffix, Lock{lockType, name}
				if got, ok := parseSibling(key, prefix); !ok || got != want {
					t.Errorf("parseSibling(%q, %q) = %q, %v; want %q", key, prefix, got, ok, want)
				}
			}
		}
	})
}

func TestOtherKeysAreIgnored(t *testing.T) {
	for _, key := range []string{
		"app:job", "{app:job}:state", "app:job:redlatch:state", "app:job{other}:redlatch:state",
		"app:job{app:job}:redlatch:other", "web:job{web:job}:redlatch:state",
	} {
		if lock, ok := parseSibling(key, "app:"); ok {
			t.Errorf("%q was taken for a key of %q", key, lock)
		}
	}
}
