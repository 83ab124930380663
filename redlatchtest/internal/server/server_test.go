package server_test

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	miniredis "github.com/alicebob/miniredis/v2/server"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/redlatchtest/internal/server"
)

// runInMiniredis runs a command in miniredis, which has its own implementation of EVAL.
func runInMiniredis(s *server.Server, command []string) (any, error) {
	var buf bytes.Buffer
	peer := miniredis.NewPeer(bufio.NewWriter(&buf))
	s.Server().Dispatch(peer, command)
	peer.Flush()
	return miniredis.ParseReply(bufio.NewReader(&buf))
}

// Both implementations run each script on the same data, so a script must return the same result when it runs
// again. Later scripts use the keys that earlier ones wrote.
func TestScriptsBehaveAsInMiniredis(t *testing.T) {
	s := server.New(time.Now)
	for _, script := range []string{
		`return {1, 2, -3}`,
		`return {2^53, 1e15, 7 / 2}`,
		`return {#KEYS, #ARGV, tonumber(ARGV[2])}`,
		`redis.call('SET', KEYS[1], ARGV[1], 'PX', 1000) return {redis.call('PTTL', KEYS[1])}`,
		`return {redis.call('SET', KEYS[1], 'y', 'NX') and 1 or 0}`,
		`return {redis.call('GET', 'absent') == false and 1 or 0}`,
		`return {redis.call('SET', KEYS[1], 'x').ok == 'OK' and 1 or 0}`,
		`redis.call('ZADD', 'z', 1700000000123456, 'm', 2, 'n') return {redis.call('ZRANK', 'z', 'm')}`,
		`return {tonumber(redis.call('ZRANGE', 'z', -1, -1, 'WITHSCORES')[2])}`,
		`return {redis.call('ZSCORE', 'z', 'none') == false and 1 or 0}`,
		`redis.call('HSET', 'h', 'f', string.format('%d', 1700000000123456)) return redis.call('HGET', 'h', 'f')`,
		`local v = redis.call('HMGET', 'h', 'f', 'g') return {#v, v[2] == false and 1 or 0}`,
		`return {redis.pcall('INCR', 'z').err and 1 or 0}`,
		`return {redis.call('INCR', 'z')}`,
		`return redis.error_reply('OOM x')`,
		`return {redis.call('NONSENSE')}`,
		`x = 1 return {1}`,
		`return {y}`,
		`return {nil + 1}`,
		`return {`,
		`return {string.match('12 34 w', '^(%d+) (%d+) (%a)')}`,
		`local t = {} for i = 1, 5 do t[i] = i end table.insert(t, 6) return {unpack(t)}`,
		`return {math.floor(3.7), math.max(1, 2), math.ceil(0.1), math.abs(-4)}`,
		`return {type(redis.call('TIME')[1]) == 'string' and 1 or 0, select('#', 1, 2)}`,
		`return {redis.call('EXISTS', KEYS[1]), nil, 5}`,
		`return redis.call('ZRANGE', 'z', 0, -1)`,
		`return {'a', {1, 'b'}, false}`,
		`return 'x'`,
	} {
		command := []string{"EVAL", script, "1", "key", "one", "42"}
		want, wantErr := runInMiniredis(s, command)
		got := s.Do(command...)
		_, failed := got.(server.Error)
		if failed != (wantErr != nil) || !failed && fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%s = %v; miniredis replies %v, %v", script, got, want, wantErr)
		}
	}
}

// expect runs a command whose arguments are separated by spaces, and checks its reply.
func expect(t *testing.T, s *server.Server, command string, want any) {
	t.Helper()
	if got := s.Do(strings.Fields(command)...); !reflect.DeepEqual(got, want) {
		t.Errorf("%s = %#v, want %#v", command, got, want)
	}
}

func TestServerFollowsItsClock(t *testing.T) {
	now := time.Unix(1_700_000_000, 0)
	s := server.New(func() time.Time { return now })
	expect(t, s, "SET key value PX 1500", "OK")

	now = now.Add(time.Second)
	expect(t, s, "PTTL key", int64(500))
	expect(t, s, "TIME", []any{"1700000001", "0"})
	if info := fmt.Sprint(s.Do("INFO", "server")); !strings.Contains(info, "uptime_in_seconds:1\r\n") {
		t.Errorf("INFO = %q, want an uptime of 1 s", info)
	}

	now = now.Add(500 * time.Millisecond)
	expect(t, s, "GET key", nil)
}

func TestScriptIsCachedByEval(t *testing.T) {
	s := server.New(time.Now)
	const digest = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db" // of "return 1"
	if err, _ := s.Do("EVALSHA", digest, "0").(error); !errors.Is(err, core.ErrNoScript) {
		t.Errorf("EVALSHA before EVAL = %v, want ErrNoScript", err)
	}
	s.Do("EVAL", "return 1", "0")
	expect(t, s, "EVALSHA "+digest+" 0", int64(1))
}

func TestRefuseAppliesInsideScripts(t *testing.T) {
	s := server.New(time.Now)
	s.Refuse = func([]string) string { return "NOPERM denied" }
	expect(t, s, "DEL key", server.Error("NOPERM denied"))
	expect(t, s, "EVAL return(redis.call('DEL','key')) 0", server.Error("NOPERM denied"))
}

func TestPublishCallsTheHook(t *testing.T) {
	s := server.New(time.Now)
	expect(t, s, "PUBLISH news hello", int64(0))

	var published string
	s.Publish = func(channel, message string) int {
		published = channel + ": " + message
		return 2
	}
	expect(t, s, "PUBLISH news hello", int64(2))
	if published != "news: hello" {
		t.Errorf("published %q", published)
	}
}
