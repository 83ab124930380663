// Package script is what this process and a node agree on: the Lua that runs on the nodes, its arguments and
// its replies. lua/head.lua says what stands at the keys.
package script

import (
	"context"
	"crypto/sha1"
	"embed"
	"encoding/hex"
	"errors"
	"slices"
	"strconv"

	"github.com/redlatch/redlatch/core"
)

//go:embed lua/*.lua
var files embed.FS

// The arguments that the scripts of a hold begin with, by the names that the Lua knows them by.
const common = "kind, id, expiry, fence"

// The scripts. Each is safe to run twice.
var (
	acquire   = join(common+", run, guard, ticket, place, waited", "head", "line", "acquire")
	extend    = join(common, "head", "extend")
	repair    = join(common+", ticket, latest", "head", "line", "repair")
	release   = join(common+", ticket, rest, successor, place, waited", "head", "line", "release")
	available = join(common, "head", "available")
	ask       = join(common+", channel, message", "head", "ask")
	inspect   = join(common+", page", "head", "inspect")
	drop      = join("value", "drop")
	probe     = join("index", "probe")
)

// A Script is Lua source with its SHA-1, by which servers cache it.
type Script struct{ source, sha string }

// New returns a script of the given source.
func New(source string) *Script {
	sum := sha1.Sum([]byte(source))
	return &Script{source, hex.EncodeToString(sum[:])}
}

// join puts a script together of the names of its arguments, and files.
func join(names string, parts ...string) *Script {
	source := "local " + names + " = unpack(ARGV)"
	for _, part := range parts {
		text, err := files.ReadFile("lua/" + part + ".lua")
		if err != nil {
			panic(err) // the file is compiled in
		}
		source += "\n" + string(text)
	}
	return New(source)
}

// A Call is commands that go to a node in this order, with the keys of one lock.
type Call struct {
	Script   *Script // that the only command runs; nil: they are plain commands
	Key      string  // the first one
	Commands [][]string
	Read     func(replies []any) (Reply, error) // as many as there are commands
}

// Call returns a call of the script. It leaves out arguments that are empty at the end, since each costs the server as much as half a
// command.
func (s *Script) Call(keys []string, args ...string) Call {
	words := append(make([]string, 0, 3+len(keys)+len(args)), "EVALSHA", s.sha, strconv.Itoa(len(keys)))
	for len(args) > 0 && args[len(args)-1] == "" {
		args = args[:len(args)-1]
	}
	return Call{s, keys[0], [][]string{append(append(words, keys...), args...)}, integers}
}

// words returns the keys and the arguments of a script's call.
func (c Call) words() (keys, args []string) {
	count, _ := strconv.Atoi(c.Commands[0][2])
	return slices.Clip(c.Commands[0][3 : 3+count]), c.Commands[0][3+count:]
}

// WithoutLine returns the call with the hold's key alone. A server of a cluster refuses to look at a key that is not there while the
// slot is being moved.
func (c Call) WithoutLine() Call {
	keys, args := c.words()
	return c.Script.Call(keys[:1], args...)
}

// Run sends the script by its hash. If the node does not know it, Run calls again and sends the source.
func (c Call) Run(ctx context.Context, node core.Scripter, again func()) (Reply, error) {
	keys, args := c.words()
	reply, err := node.EvalSha(ctx, c.Script.sha, keys, args)
	if errors.Is(err, core.ErrNoScript) {
		again()
		reply, err = node.Eval(ctx, c.Script.source, keys, args)
	}
	return filled(reply, err)
}

// Probe writes a node's index under a key, unless one is there. [Reply.Number] is the index that is.
func Probe(key string, index int) Call { return probe.Call([]string{key}, strconv.Itoa(index)) }
