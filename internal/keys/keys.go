// Package keys names the Redis keys that a lock needs besides the one that the user has chosen. They are called
// its siblings. They are plainly ours, belong to only one lock, and hash to the same Redis Cluster slot as its key.
//
// The Redis Cluster specification hashes only a key's hash tag if it has one: the text between the
// first "{" and the next "}", unless that text is empty.
package keys

import (
	"strconv"
	"strings"
	"sync"
)

// Marker is part of every key that redlatch names itself, and of no key that a user may lock.
const Marker = ":redlatch:"

const numSlots = 16384

// IsReserved reports whether key could be one that redlatch has named.
func IsReserved(key string) bool { return strings.Contains(key, Marker) }

// Mark returns the key under which a provider marks its nodes. It is no lock's sibling, because those have a brace or
// a bar before the marker.
func Mark(keyPrefix, providerID string) string { return keyPrefix + "mark" + Marker + providerID }

// SiblingPrefix returns the start of the siblings of key, which must not be reserved. Different keys get different
// prefixes; see [Split].
//
// The prefix is normally the key, a hash tag and the marker, as in "app:job{app:job}:redlatch:". It starts with the
// key so that an ACL pattern for the key covers its siblings too.
func SiblingPrefix(key string) string {
	tag := hashedPart(key)
	switch {
	case tag != key, key != "" && !strings.ContainsAny(key, "{}"):
		// If the key has a tag of its own, it is repeated. That keeps the siblings of "a{a}" apart from those of "a".
		return key + "{" + tag + "}" + Marker
	case !strings.Contains(key, "{"):
		// The key is empty or has a closing brace, so it cannot be a tag.
		return key + "{" + tagForSlotOf(key) + "}" + Marker
	default:
		// The key has an opening brace but no tag. That brace would spoil any tag after it, so the tag comes first.
		return "{" + tagForSlotOf(key) + "}" + key + "|" + Marker
	}
}

// A Namer names the keys of one lock. Its siblings share one allocation, because programs create a lock for each
// request. It must not be copied after its first use.
type Namer struct {
	key, prefix string
	count       int
	siblings    strings.Builder
}

// NewNamer returns a Namer for about count keys of the lock with the given key.
func NewNamer(key string, count int) Namer {
	return Namer{key: key, prefix: SiblingPrefix(key), count: count}
}

// Key returns the sibling that ends in group and suffix, or the lock's own key if suffix is empty.
func (n *Namer) Key(group, suffix string) string {
	const usualSuffixSize = 16 // a wrong guess only costs memory, or another allocation
	if suffix == "" {
		return n.key
	}

	start := n.siblings.Len()
	if start == 0 {
		n.siblings.Grow(n.count * (len(n.prefix) + usualSuffixSize))
	}
	n.siblings.WriteString(n.prefix)
	n.siblings.WriteString(group)
	n.siblings.WriteString(suffix)
	return n.siblings.String()[start:]
}

// Split is the inverse of [SiblingPrefix]. If sibling is SiblingPrefix(key) + suffix, it returns key and suffix.
func Split(sibling string) (key, suffix string, ok bool) {
	head, suffix, _ := strings.Cut(sibling, Marker)
	tag := "{" + hashedPart(head) + "}"

	if rest, tagComesFirst := strings.CutSuffix(head, "|"); tagComesFirst {
		key = strings.TrimPrefix(rest, tag)
	} else {
		key = strings.TrimSuffix(head, tag)
	}
	return key, suffix, SiblingPrefix(key)+suffix == sibling
}

// tagForSlotOf returns a number that hashes to the same slot as key.
func tagForSlotOf(key string) string { return strconv.Itoa(int(slotTags()[Slot(key)])) }

// hashedPart returns the hash tag of key, or all of key if it has none.
func hashedPart(key string) string {
	if _, rest, ok := strings.Cut(key, "{"); ok {
		if tag, _, ok := strings.Cut(rest, "}"); ok && tag != "" {
			return tag
		}
	}
	return key
}

// Slot returns the cluster slot of key.
func Slot(key string) uint16 { return crc16([]byte(hashedPart(key))) % numSlots }

// slotTags returns, for each slot, the smallest positive number that hashes to it.
var slotTags = sync.OnceValue(func() *[numSlots]int32 {
	var tags [numSlots]int32
	var digits []byte
	for n, missing := int32(1), numSlots; missing > 0; n++ {
		digits = strconv.AppendInt(digits[:0], int64(n), 10)
		if slot := crc16(digits) % numSlots; tags[slot] == 0 {
			tags[slot] = n
			missing--
		}
	}
	return &tags
})

// crc16 returns the CRC-16/XMODEM checksum of data.
func crc16(data []byte) (crc uint16) {
	for _, b := range data {
		crc = crc<<8 ^ crcTable[byte(crc>>8)^b]
	}
	return crc
}

var crcTable = func() (table [256]uint16) {
	const polynomial = 0x1021
	for i := range table {
		crc := uint16(i) << 8
		for range 8 {
			if crc&0x8000 != 0 {
				crc = crc<<1 ^ polynomial
			} else {
				crc <<= 1
			}
		}
		table[i] = crc
	}
	return table
}()
