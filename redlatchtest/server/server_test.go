//go:build go1.25

package server_test

import (
	"bufio"
	"bytes"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	miniredis "github.com/alicebob/miniredis/v2/server"

	"github.com/redlatch/redlatch/redlatchtest/server"
)

// theirs runs a command in miniredis, which has an interpreter of its own.
func theirs(s *server.Server, command []string) (any, error) {
	var buf bytes.Buffer
	peer := miniredis.NewPeer(bufio.NewWriter(&buf))
	s.Server().Dispatch(peer, command)
	peer.Flush()
	return miniredis.ParseReply(bufio.NewReader(&buf))
}

func TestScriptsAgree(t *testing.T) {
	s := server.New(time.Now)
	for _, script := range []string{
		`return {1, 2, -3}`,
		`return {2^53, 1e15, 7 / 2}`,
		`return {#KEYS, #ARGV, tonumber(ARGV[2])}`,
		`redis.call('SET', KEYS[1], ARGV[1], 'PX', 1000) return {redis.call('PTTL', KEYS[1])}`,
		`return {redis.call('SET', KEYS[1], 'y', 'NX') and 1 or 0}`,
		`return {redis.call('GET', 'absent') == false and 1 or 0}`,
		`return {redis.call('SET', KEYS[1], 'x').ok == 'OK' and 1 or 0}`,
		`redis.call('ZADD', 'z', 1700000000123456, 'm', 2, 'n') return {redis.call('ZRANK', 'z', 'm'), redis.call('ZCARD', 'z')}`,
		`return {tonumber(redis.call('ZRANGE', 'z', -1, -1, 'WITHSCORES')[2])}`,
		`return {redis.call('ZSCORE', 'z', 'none') == false and 1 or 0}`,
		`redis.call('HSET', 'h', 'f', string.format('%.0f', 1700000000123456)) return {tonumber(redis.call('HGET', 'h', 'f'))}`,
		`local v = redis.call('HMGET', 'h', 'f', 'g') return {#v, v[2] == false and 1 or 0}`,
		`return {redis.pcall('INCR', 'z').err and 1 or 0}`,
		`return {redis.call('INCR', 'z')}`,
		`return redis.error_reply('OOM x')`,
		`return {redis.call('NONSENSE')}`,
		`x = 1 return {1}`,
		`return {y}`,
		`return {nil + 1}`,
		`return {`,
		`local a, b, c = string.match('12 34 w', '^(%d+) (%d+) (%a)') return {tonumber(a), tonumber(b), c == 'w' and 1 or 0}`,
		`local t = {} for i = 1, 5 do t[i] = i end table.insert(t, 6) return {unpack(t)}`,
		`return {math.floor(3.7), math.max(1, 2), math.ceil(0.1), math.abs(-4)}`,
		`return {type(redis.call('TIME')[1]) == 'string' and 1 or 0, select('#', 1, 2)}`,
		`return {redis.call('EXISTS', KEYS[1]), nil, 5}`,
		`return redis.call('ZRANGE', 'z', 0, -1)`,
		`return {'a', {1, 'b'}, false}`,
		`return 'x'`,
	} {
		command := []string{"EVAL", script, "1", "key", "one", "42"}
		want, wantErr := theirs(s, command)
		got := s.Do(command...)
		if _, failed := got.(server.Error); failed != (wantErr != nil) || !failed && fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%s: got %v, miniredis says %v, %v", script, got, want, wantErr)
		}
	}
	if got := fmt.Sprint(s.Do("EVAL", `return {redis.call('INCR', 'z')}`, "1", "key")); !strings.HasPrefix(got, "WRONGTYPE ") {
		t.Errorf("got %v, want the command's own error, its code first", got)
	}
}

// What a program sends without a script, its replies, and the server's time.
func TestCommands(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := server.New(time.Now)
		heard := ""
		s.Publish = func(channel, message string) int { heard = channel + " " + message; return 2 }
		s.Refuse = func(command []string) string {
			if command[0] == "DEL" {
				return "NOPERM no"
			}
			return ""
		}
		for _, tt := range []struct {
			command string
			want    any
		}{
			{"SET m a NX GET PX 1000", nil},
			{"SET m b NX GET PX 9000", "a"},
			{"PTTL m", int64(1000)},
			{"ZADD l GT CH 5 token", int64(1)},
			{"ZADD l GT CH 5 token", int64(0)},
			{"ZADD l GT CH 4 token", int64(0)},
			{"ZADD l GT CH 6 token", int64(1)},
			{"PEXPIRE l 1500", int64(1)},
			{"ZCARD l", int64(1)},
			{"ZRANGE l 0 -1 WITHSCORES", []any{"token", "6"}},
			{"SET n x", "OK"},
			{"PUBLISH c hello", int64(2)},
			{"DEL n", server.Error("NOPERM no")},
			{"EVAL return(redis.call('DEL','n')) 0", server.Error("NOPERM no")},
			{"EVALSHA 0 0", server.Error("NOSCRIPT No matching script. Please use EVAL.")},
			{"1s", nil},
			{"EXISTS m l", int64(1)},
			{"500ms", nil},
			{"EXISTS m l", int64(0)},
		} {
			words := strings.Fields(tt.command)
			if d, err := time.ParseDuration(tt.command); err == nil {
				time.Sleep(d)
				continue
			}
			if got := s.Do(words...); !reflect.DeepEqual(got, tt.want) {
				t.Errorf("%s: got %v (%T), want %v", tt.command, got, got, tt.want)
			}
		}
		if heard != "c hello" {
			t.Errorf("got the message %q", heard)
		}
	})
}
