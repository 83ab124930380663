package keys_test

import (
	"strings"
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
		"orders":     "{orders}:",
		"a{b":        "{a{b}:",
		"a\x00\r\nb": "{a\x00\r\nb}:",
		"a{b}c":      "a{b}c::",
		"{{a}}":      "{{a}}::",
		"":           "{3560}:|",
		"a}b":        "{20658}:a}b|",
	} {
		if got := keys.SiblingPrefix(key); got != want {
			t.Errorf("SiblingPrefix(%q) = %q, want %q", key, got, want)
		}
	}
}

// siblingNames are what the kinds of lock append to the prefix.
var siblingNames = []string{
	"state", "queue", "waiters", "owner",
	"rw", "rw:state", "rw:queue", "rw:waiters",
	"permits:state", "permits:queue", "permits:waiters", "permits:slots",
}

// FuzzSiblings checks that a lock's keys are all in one slot, and that two locks share none.
func FuzzSiblings(f *testing.F) {
	for _, pair := range [][2]string{
		{"orders", "Orders"}, {"a}b", "a{b}c"}, {"{}a", "{}b"}, {"a", "{a}"}, {"a", "{a}:"}, {"a", "{a}:rw"},
		{"a:", "{a}"}, {"{{a}}", "{{a}"}, {"\x00", "\xff\xfe"}, {"a|b", "a}|b"}, {"{a}", "{a}::rw"},
	} {
		f.Add(pair[0], pair[1])
	}
	// A key that cannot be a hash tag borrows a number, which another key may have as its own tag.
	for _, key := range []string{"", "}:"} {
		tag, _, _ := strings.Cut(keys.SiblingPrefix(key), "}")
		f.Add(key, tag+"}")
		f.Add(key, tag+"}:"+strings.TrimSuffix(key, ":"))
	}

	f.Fuzz(func(t *testing.T, a, b string) {
		lockOf := map[string]string{}
		for _, key := range []string{a, b} {
			for _, name := range siblingNames {
				sibling := keys.SiblingPrefix(key) + name
				if got, want := keys.Slot(sibling), keys.Slot(key); got != want {
					t.Errorf("%q is in slot %d, but %q is in slot %d", sibling, got, key, want)
				}
				if other, ok := lockOf[sibling]; ok && other != key {
					t.Errorf("%q belongs to both %q and %q", sibling, other, key)
				}
				lockOf[sibling] = key
			}
		}
	})
}
