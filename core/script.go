package core

import (
	"crypto/sha1"
	_ "embed"
	"encoding/hex"
	"strconv"
	"strings"
	"time"
)

var (
	//go:embed lua/prelude.lua
	preludeLua string
	//go:embed lua/queue.lua
	queueLua string
	//go:embed lua/acquire.lua
	acquireLua string
	//go:embed lua/extend.lua
	extendLua string
	//go:embed lua/setttl.lua
	setTTLLua string
	//go:embed lua/release.lua
	releaseLua string
	//go:embed lua/publish.lua
	publishLua string
	//go:embed lua/mark.lua
	markLua string
	//go:embed lua/holderset.lua
	holderSetLua string

	publishScript = newScript(publishLua)
	markScript    = newScript(markLua)
)

// A Script is a Lua script, ready to be sent. [Kind.Script] creates one.
type Script struct{ source, sha1 string }

func newScript(parts ...string) *Script {
	source := strings.Join(parts, "\n")
	digest := sha1.Sum([]byte(source))
	return &Script{source: source, sha1: hex.EncodeToString(digest[:])}
}

// A Kind is a type of lock on one node: the rules for who may hold it at the same time. Queuing,
// notifications and fencing tokens are the same for every kind.
type Kind struct {
	rules                            string
	acquire, extend, setTTL, release *Script
}

// NewKind returns the kind whose rules are the given Lua source, which must define the functions
// listed in lua/prelude.lua.
func NewKind(rules string) *Kind {
	k := &Kind{rules: rules}
	k.acquire = k.Script(acquireLua)
	k.extend = newScript(preludeLua, rules, extendLua)
	k.setTTL = k.Script(setTTLLua)
	k.release = k.Script(releaseLua)
	return k
}

// NewSharedKind is like [NewKind] for a lock with several holders. The rules follow
// lua/holderset.lua, and need to define only hasRoomFor.
func NewSharedKind(rules string) *Kind { return NewKind(holderSetLua + "\n" + rules) }

// With returns a kind whose rules are k's followed by the given Lua source, which may redefine them.
func (k *Kind) With(rules string) *Kind { return NewKind(k.rules + "\n" + rules) }

// Script returns a script for [Resource.Run] whose body can use the prelude, the kind's rules and
// the queue. Like every script, it must be safe to run twice or late.
func (k *Kind) Script(body string) *Script { return newScript(preludeLua, k.rules, queueLua, body) }

func formatInt(n int64) string { return strconv.FormatInt(n, 10) }

// formatMillis formats d in milliseconds. It rounds up, so a node never keeps a lock for too short.
func formatMillis(d time.Duration) string {
	return formatInt((d + time.Millisecond - 1).Milliseconds())
}
