// Package server is a Redis server without a socket, for the nodes of a test. The commands and the data are
// miniredis', and scripts run as in Redis. [New] works in a bubble of testing/synctest.
package server

import (
	"bufio"
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"
	lua "github.com/yuin/gopher-lua"

	"github.com/redlatch/redlatch/core"
)

// A Server is one Redis server. It must not be used by two goroutines at a time. Its fields may be set whenever no
// command runs.
type Server struct {
	*miniredis.Miniredis // the data

	// Started is when the server did, by its own clock, as INFO tells.
	Started time.Time
	// Publish takes a message and returns how many have heard it. nil: nobody listens.
	Publish func(channel, message string) int
	// Subscribers returns how many listen to a channel. nil: nobody does.
	Subscribers func(channel string) int
	// Refuse returns the error that the server answers instead of running a command, which may be one within a
	// script; "": it runs. It is not asked about EVAL and EVALSHA. nil: everything runs.
	Refuse func(command []string) string

	now    func() time.Time
	synced time.Time // TTLs have run until then
	buf    bytes.Buffer
	peer   *server.Peer

	lua     *lua.LState
	scripts map[string]*lua.FunctionProto // by SHA-1
}

// New returns an empty server whose clock is now.
func New(now func() time.Time) *Server {
	s := &Server{Miniredis: miniredis.NewMiniRedis(), now: now, Started: now(), synced: now(), scripts: map[string]*lua.FunctionProto{}}
	conn, err := s.Dial() // starts the server without a listener
	must(err)
	must(conn.Close())
	s.Server().SetPreHook(s.hook)
	s.peer = server.NewPeer(bufio.NewWriter(&s.buf))
	s.SetTime(s.synced)
	s.openLua()
	return s
}

// must is for what cannot fail.
func must(err error) {
	if err != nil {
		panic(err)
	}
}

// Sync lets the server's time pass up to now. [Server.Do] does that by itself.
func (s *Server) Sync() {
	now := s.now()
	if elapsed := now.Sub(s.synced); elapsed != 0 {
		s.FastForward(elapsed) // a negative one, after a step back, lengthens TTLs as Redis does
		s.SetTime(now)
		s.synced = now
	}
}

// Do runs a command and returns its reply: an int64, a string, nil, a []any of these, or an [Error].
func (s *Server) Do(command ...string) any {
	s.Sync()
	var reply any
	switch name := strings.ToUpper(command[0]); name {
	case "EVAL", "EVALSHA":
		reply = s.script(name == "EVAL", command[1:])
	default:
		reply = s.run(command)
	}
	if text, is := reply.(status); is {
		return string(text)
	}
	return reply
}

// An Error is an error reply, as the server sent it. That of a script that is not cached is [core.ErrNoScript].
type Error string

func (e Error) Error() string { return string(e) }

func (e Error) Is(target error) bool {
	return target == core.ErrNoScript && strings.HasPrefix(string(e), "NOSCRIPT ")
}

// run runs one command that is no script.
func (s *Server) run(command []string) any {
	if s.Refuse != nil {
		if text := s.Refuse(command); text != "" {
			return Error(text)
		}
	}
	s.buf.Reset()
	s.Server().Dispatch(s.peer, command)
	s.peer.Flush()
	reply, _ := read(s.buf.Bytes())
	return reply
}

// hook serves what miniredis would send to sockets, or does not know.
func (s *Server) hook(p *server.Peer, name string, args ...string) bool {
	switch {
	case name == "PUBLISH" && len(args) == 2:
		heard := 0
		if s.Publish != nil {
			heard = s.Publish(args[0], args[1])
		}
		p.WriteInt(heard)
	case name == "PUBSUB" && len(args) == 2 && strings.EqualFold(args[0], "NUMSUB") && s.Subscribers != nil:
		p.WriteLen(2)
		p.WriteBulk(args[1])
		p.WriteInt(s.Subscribers(args[1]))
	case name == "INFO" && len(args) == 1 && strings.EqualFold(args[0], "server"):
		up := s.synced.Unix() - s.Started.Unix() // as Redis does it
		p.WriteBulk(fmt.Sprintf("# Server\r\nredis_version:7.0.15\r\nuptime_in_seconds:%d\r\nuptime_in_days:%d\r\n", up, up/86400))
	default:
		return false
	}
	return true
}

// A status is a reply such as OK, which scripts can tell from a string.
type status string

// read returns the reply that raw begins with, and the rest.
func read(raw []byte) (reply any, rest []byte) {
	line, rest, _ := bytes.Cut(raw, []byte("\r\n"))
	text := string(line[1:])
	switch n, _ := strconv.Atoi(text); line[0] {
	case '+':
		return status(text), rest
	case '-':
		return Error(text), rest
	case ':':
		return int64(n), rest
	case '$':
		if n < 0 {
			return nil, rest
		}
		return string(rest[:n]), rest[n+2:]
	case '*':
		if n < 0 {
			return nil, rest
		}
		all := make([]any, n)
		for i := range all {
			all[i], rest = read(rest)
			if text, is := all[i].(status); is {
				all[i] = string(text)
			}
		}
		return all, rest
	}
	panic(fmt.Sprintf("server: got the reply %q", raw))
}
