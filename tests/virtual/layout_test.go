package virtual_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/internal/testkit/want"
)

// Processes of different versions share locks during a deployment, so what they store is part of the API.
func TestKeyLayoutIsUnchanged(t *testing.T) {
	var lines []string
	record := func(title string, nodes int, fill func(w *world, p *process)) {
		runNamed(t, title, nodes, func(w *world) {
			fill(w, w.newLabeledProcess("holder"))
			time.Sleep(fewRoundTrips)
			lines = append(lines, "# "+title)
			lines = append(lines, w.nodes[0].describeKeys()...)
		})
	}

	twoPermits := func(p *process) redlatch.Locker { return p.permits(2, 2) }
	for _, k := range append(allKinds, kind{name: "two permits", lock: twoPermits, rival: twoPermits}) {
		record(k.name+", with a waiter and a released ID", 1, func(w *world, p *process) {
			released, _ := w.lockWithStrayCopy(p, k.lock(p))
			w.release(released)
			w.lock(k.lock(p)).Token()
			w.wait(k.rival(w.newLabeledProcess("waiter")))
		})
	}
	record("owned lock", 1, func(w *world, p *process) {
		_, err := p.owned().Acquire(w.ctx, "alice", time.Minute, []byte("notes"))
		w.mustSucceed(err)
	})
	record("fixed TTL, extended", 1, func(w *world, p *process) {
		w.mustSucceed(w.lock(w.withTTL(p.mutex(), time.Second)).Extend(w.ctx, time.Minute))
	})
	record("reader with a fixed TTL", 1, func(w *world, p *process) { w.lock(w.withTTL(p.reader(), time.Second)) })
	record("minimum hold time", 1, func(w *world, p *process) {
		w.release(w.lock(redlatch.HoldAtLeast(p.mutex(), time.Minute)))
	})
	record("revoked", 1, func(w *world, p *process) {
		w.lock(p.mutex())
		w.revoke(p.mutex())
	})
	record("reserved for a waiter", 1, func(w *world, p *process) {
		lease, waiter := w.lock(p.mutex()), w.newLabeledProcess("waiter")
		w.waitAndDie(waiter, mutex.lock)
		w.release(lease)
	})
	record("restart guard", 1, func(w *world, _ *process) {
		time.Sleep(2 * expiry)
		w.lock(w.newProcessWith(redlatch.Options{RestartGuard: expiry, Label: "-"}).mutex())
	})
	record("prefix and braces, on one of three nodes", 3, func(w *world, _ *process) {
		p := w.newProcessWith(redlatch.Options{KeyPrefix: "app:", Label: "-"})
		for _, name := range []string{"plain", "{tag}name", "open{", "close}", "empty{}"} {
			w.lock(p.Mutex(name))
		}
	})

	want.Golden(t, "testdata/keys.txt", lines)
}

var (
	randomPart = regexp.MustCompile(`[0-9a-f]{16}`)
	number     = regexp.MustCompile(`\b\d+\b`)
)

// describeKeys returns the name, type and contents of each key, with placeholders for what varies.
func (n *node) describeKeys() (lines []string) {
	for _, key := range n.Keys() {
		keyType := fmt.Sprint(n.do("TYPE", key))
		var contents string
		switch keyType {
		case "string":
			contents = fmt.Sprint(n.do("GET", key))
		case "zset":
			contents = describePairs(n.list("ZRANGE", key, "0", "-1", "WITHSCORES"))
		default:
			contents = describePairs(n.list("HGETALL", key))
		}
		lines = append(lines, fmt.Sprintf("%s (%s) %s", randomPart.ReplaceAllString(key, "<hex>"), keyType, mask(contents)))
	}
	slices.Sort(lines)
	return lines
}

func describePairs(flat []string) string {
	var pairs []string
	for pair := range slices.Chunk(flat, 2) {
		pairs = append(pairs, mask(pair[0]+" = "+pair[1]))
	}
	slices.Sort(pairs)
	return strings.Join(pairs, "; ")
}

func mask(text string) string {
	return number.ReplaceAllString(randomPart.ReplaceAllString(text, "<hex>"), "<n>")
}
