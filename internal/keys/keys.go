// Package keys names the Redis keys of a lock so that they all hash to one Redis Cluster slot.
//
// The Redis Cluster specification hashes only a key's hash tag if it has one: the text between the
// first "{" and the next "}", unless that text is empty.
package keys

import (
	"strconv"
	"strings"
	"sync"
)

const numSlots = 16384

// SiblingPrefix returns a prefix for the other keys of the lock that is stored at key. Any key that
// starts with it hashes to the same slot as key, and different keys get different prefixes.
func SiblingPrefix(key string) string {
	switch {
	case hashedPart(key) != key:
		// The key has its own hash tag. The second colon keeps the siblings of "{a}" apart from those of "a".
		return key + "::"
	case key != "" && !strings.Contains(key, "}"):
		return "{" + key + "}:"
	default:
		// The key cannot serve as a hash tag, so use a number that hashes to the same slot. The bar
		// distinguishes the result from the siblings of a key whose own tag is that number.
		return "{" + strconv.Itoa(int(slotTags()[Slot(key)])) + "}:" + key + "|"
	}
}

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
