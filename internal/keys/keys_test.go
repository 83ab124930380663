package keys_test

import (
	"testing"

	"github.com/redlatch/redlatch/internal/keys"
)

func TestSlotMatchesRedis(t *testing.T) {
	// These are the replies of a real server to CLUSTER KEYSLOT.
	for key, want := range map[string]uint16{
		"":                     0,
		"123456789":            12739,
		"foo":                  12182,
		"bar":                  5061,
		"{user1000}.following": 3443,
		"foo{}{bar}":           8363,
		"foo{{bar}}zap":        4015,
		"foo{bar}{zap}":        5061,
	} {
		if got := keys.Slot(key); got != want {
			t.Errorf("Slot(%q) = %d, want %d", key, got, want)
		}
	}
}

// All clients of a lock must agree on these prefixes, so they can never change.
func TestSiblingPrefix(t *testing.T) {
	for key, want := range map[string]string{
		"orders":     "orders{orders}:redlatch:",
		"a\x00\r\nb": "a\x00\r\nb{a\x00\r\nb}:redlatch:",
		"a{b}c":      "a{b}c{b}:redlatch:",
		"{{a}}":      "{{a}}{{a}:redlatch:",
		"":           "{3560}:redlatch:",
		"a}b":        "a}b{20658}:redlatch:",
		"foo{}{bar}": "{10168}foo{}{bar}|:redlatch:",
	} {
		if got := keys.SiblingPrefix(key); got != want {
			t.Errorf("SiblingPrefix(%q) = %q, want %q", key, got, want)
		}
	}
}

// FuzzSplit checks that a sibling is in its key's slot, is reserved, and leads back to its key and no other.
// Checks docs/guarantees.md#locks-keep-to-their-own-keys.
func FuzzSplit(f *testing.F) {
	seeds := []string{"", "a", "a{a}", "{a}", "a}b", "a{b", "{}", "{}{1}", "{{a}}", "a|", "{a}|", "a:redlatch"}
	for _, key := range seeds {
		f.Add(key, "rw:state")
	}

	f.Fuzz(func(t *testing.T, key, suffix string) {
		if keys.IsReserved(key) {
			t.Skip("the key cannot be locked")
		}

		sibling := keys.SiblingPrefix(key) + suffix
		if got, want := keys.Slot(sibling), keys.Slot(key); got != want {
			t.Errorf("%q is in slot %d, but %q is in slot %d", sibling, got, key, want)
		}
		if !keys.IsReserved(sibling) {
			t.Errorf("%q is not reserved", sibling)
		}
		if gotKey, gotSuffix, ok := keys.Split(sibling); !ok || gotKey != key || gotSuffix != suffix {
			t.Errorf("Split(%q) = %q, %q, %v; want %q, %q", sibling, gotKey, gotSuffix, ok, key, suffix)
		}
		if mark := keys.Mark(key, "0123456789abcdef"); !keys.IsReserved(mark) || isSibling(mark) {
			t.Errorf("the mark %q could be a key of some lock", mark)
		}
	})
}

func TestOtherKeysAreNoSiblings(t *testing.T) {
	for _, key := range []string{"", "a", "{a}:state", "a{a}", "a:redlatch:state", "a{b}:redlatch:state", ":redlatch:"} {
		if isSibling(key) {
			t.Errorf("%q was taken for a sibling", key)
		}
	}
}

func isSibling(key string) bool {
	_, _, ok := keys.Split(key)
	return ok
}
