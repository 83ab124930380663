package doctor_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/cmd/redlatch/internal/doctor"
)

// played is a server that answers as it is told. What real servers lack is tested in tests/servers/deployments.
type played struct {
	info, cluster string
	fsync         string   // "": the user may not ask
	failed        []string // a command, and why; another one
	ahead         time.Duration
	disturbed     bool // other clients' commands run in the middle of a script
	quiet         bool // it confirms no subscription
	shares        bool // it is a proxy that shares out keys among servers
	examined      any  // what it says to examine.lua; nil: what that says
}

// answer returns the reply to a command: an error, a string, an integer, or an array of these.
func (p *played) answer(command []string) any {
	switch strings.ToUpper(command[0]) {
	case "INFO":
		if p.info != "" {
			return p.info
		}
	case "CLUSTER":
		if p.cluster != "" {
			return p.cluster
		}
	case "CONFIG":
		if p.fsync != "" {
			return []any{"appendfsync", p.fsync}
		}
	case "SUBSCRIBE":
		if !p.quiet {
			return []any{"subscribe", command[1], 1}
		}
	case "SET":
		return "OK"
	case "EVAL":
		switch source := command[1]; {
		case strings.Contains(source, "-- examine.lua:"):
			if p.examined != nil {
				return p.examined
			}
			reply := []any{int(time.Now().Add(p.ahead).UnixMicro())}
			for _, text := range p.failed {
				reply = append(reply, text)
			}
			return reply
		case strings.Contains(source, "SELECT"):
			return command[len(command)-1]
		case strings.Contains(source, "EXISTS") && p.shares, strings.Contains(source, "'GET'") && p.disturbed:
			return 0
		}
		return 1
	}
	return errors.New("NOPERM no permissions")
}

// dial connects a client to the server.
func (p *played) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	go func() {
		defer server.Close()
		in := bufio.NewReader(server)
		for {
			var count, size int
			if _, err := fmt.Fscanf(in, "*%d\r\n", &count); err != nil {
				return
			}
			command := make([]string, count)
			for i := range command {
				if _, err := fmt.Fscanf(in, "$%d\r\n", &size); err != nil {
					return
				}
				text := make([]byte, size+2)
				if _, err := io.ReadFull(in, text); err != nil {
					return
				}
				command[i] = string(text[:size])
			}
			if _, err := io.WriteString(server, wire(p.answer(command))); err != nil {
				return
			}
		}
	}()
	return client, nil
}

func wire(reply any) string {
	switch r := reply.(type) {
	case error:
		return "-" + r.Error() + "\r\n"
	case int:
		return ":" + strconv.Itoa(r) + "\r\n"
	case []any:
		text := fmt.Sprintf("*%d\r\n", len(r))
		for _, one := range r {
			text += wire(one)
		}
		return text
	}
	return fmt.Sprintf("$%d\r\n%s\r\n", len(reply.(string)), reply)
}

type dialer func(context.Context, string, string) (net.Conn, error)

// examine returns what is found of the servers that these reach.
func examine(ctx context.Context, t *testing.T, opts redlatch.Options, dialers ...dialer) []doctor.Report {
	t.Helper()
	var clients []redis.UniversalClient
	for _, dial := range dialers {
		client := redis.NewClient(&redis.Options{Addr: "127.0.0.1:1", Dialer: dial, ContextTimeoutEnabled: true, DialerRetries: 1, MaxRetries: -1})
		t.Cleanup(func() { client.Close() })
		clients = append(clients, client)
	}
	return doctor.Examine(ctx, clients, opts)
}

const sound = "redis_version:8.0.2\r\nrole:master\r\naof_enabled:1\r\nconnected_slaves:0\r\nmaxmemory:0\r\nmaxmemory_policy:noeviction\r\n"

// with is a sound server, of which something is otherwise.
func with(old, new string) *played {
	return &played{info: strings.Replace(sound, old, new, 1), fsync: "always"}
}

func TestFindings(t *testing.T) {
	t.Parallel()
	guarded := redlatch.Options{RestartGuard: time.Minute}
	for _, tt := range []struct {
		name   string
		server *played
		opts   redlatch.Options
		level  doctor.Level
		want   string // "": nothing is found
	}{
		{"a sound one", with("", ""), redlatch.Options{}, "", ""},
		{"without persistence, under a guard", with("aof_enabled:1", "aof_enabled:0"), guarded, "", ""},
		{"a full one that evicts nothing, yet", with("maxmemory:0", "maxmemory:100\r\nused_memory:90"), redlatch.Options{}, "", ""},
		{"INFO hidden from scripts, and no guard", &played{info: sound, fsync: "always", failed: []string{"INFO", "NOPERM"}}, redlatch.Options{}, "", ""},

		{"a replica", with("role:master", "role:slave"), redlatch.Options{}, doctor.Fault, "it is a replica"},
		{"evicts", with("maxmemory:0\r\nmaxmemory_policy:noeviction", "maxmemory:1\r\nmaxmemory_policy:volatile-lru"), redlatch.Options{}, doctor.Fault, "maxmemory-policy volatile-lru"},
		{"full", with("maxmemory:0", "maxmemory:100\r\nused_memory:97"), redlatch.Options{}, doctor.Risk, "full to 97 %"},
		{"no persistence", with("aof_enabled:1", "aof_enabled:0"), redlatch.Options{}, doctor.Risk, "after a restart it has forgotten"},
		{"written now and then", &played{info: sound, fsync: "everysec"}, redlatch.Options{}, doctor.Risk, "appendfsync everysec"},
		{"replicas", with("connected_slaves:0", "connected_slaves:2"), redlatch.Options{}, doctor.Risk, "it has replicas (2)"},
		{"snapshots fail", with("role:master", "role:master\r\nrdb_last_bgsave_status:err"), redlatch.Options{}, doctor.Risk, "MISCONF"},
		{"old", with("8.0.2", "6.2.14"), redlatch.Options{}, doctor.Risk, "redis 6.2.14 is older"},
		{"no right to a command", &played{info: sound, fsync: "always", failed: []string{"ZADD", "NOPERM", "ZREM", "NOPERM"}}, redlatch.Options{}, doctor.Fault, "ZADD, ZREM: NOPERM"},
		{"no right to publish", &played{info: sound, fsync: "always", failed: []string{"PUBLISH", "NOPERM"}}, redlatch.Options{}, doctor.Risk, "PUBLISH is refused"},
		{"no right to subscribe", &played{info: sound, fsync: "always", quiet: true}, redlatch.Options{}, doctor.Risk, "it confirms no subscription: NOPERM"},
		{"INFO hidden from scripts, under a guard", &played{info: sound, failed: []string{"INFO", "NOPERM"}}, guarded, doctor.Fault, "INFO is hidden"},
		{"INFO hidden", &played{}, redlatch.Options{}, doctor.Unknown, "it hides INFO"},
		{"CONFIG hidden", &played{info: sound}, redlatch.Options{}, doctor.Unknown, "(appendfsync): NOPERM"},
		{"CLUSTER INFO hidden", with("role", "cluster_enabled:1\r\nrole"), redlatch.Options{}, doctor.Unknown, "serves all slots"},
		{"a clock that is off", &played{info: sound, fsync: "always", ahead: -time.Minute}, redlatch.Options{}, doctor.Risk, "its clock is -"},
		{"a clock that is days off", &played{info: sound, fsync: "always", ahead: 48 * time.Hour}, redlatch.Options{}, doctor.Fault, "its clock is 4"},
		{"scripts that are not atomic", &played{info: sound, fsync: "always", disturbed: true}, redlatch.Options{}, doctor.Fault, "in the middle of a script"},
		{"a proxy before several", &played{info: sound, fsync: "always", shares: true}, redlatch.Options{}, doctor.Fault, "shares out keys"},
		{"a cluster that lacks slots", &played{info: sound + "cluster_enabled:1\r\n", fsync: "always", cluster: "cluster_state:fail\r\ncluster_slots_ok:10923\r\n"}, redlatch.Options{}, doctor.Fault, "10923 of 16384 slots"},
		{"several primaries", with("role", "crdt_guid:8\r\nrole"), redlatch.Options{}, doctor.Fault, "Active-Active"},
		{"no right to scripts", &played{examined: errors.New("NOPERM no permissions")}, redlatch.Options{}, doctor.Fault, "it runs no scripts: NOPERM"},
		{"an empty reply", &played{examined: []any{}}, redlatch.Options{}, doctor.Fault, "not what the script says"},
		{"half a reply", &played{examined: []any{1, "ZADD"}}, redlatch.Options{}, doctor.Fault, "not what the script says"},
		{"texts for numbers", &played{examined: []any{"1", "ZADD", "NOPERM"}}, redlatch.Options{}, doctor.Fault, "not what the script says"},
		{"numbers for texts", &played{examined: []any{1, 2, 3}}, redlatch.Options{}, doctor.Fault, "not what the script says"},
		{"a number alone", &played{examined: 1}, redlatch.Options{}, doctor.Fault, "not what the script says"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			found := examine(t.Context(), t, tt.opts, tt.server.dial)[0].Findings
			switch {
			case tt.want == "" && len(found) > 0:
				t.Errorf("got %+v of a server that is right", found)
			case tt.want != "" && (len(found) != 1 || found[0].Level != tt.level || !strings.Contains(found[0].What, tt.want) || found[0].Do == ""):
				t.Errorf("got %+v, want the %s %q alone", found, tt.level, tt.want)
			}
		})
	}
}

// A server that is away or does not answer is a finding, and hides nothing of the others.
func TestNoAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		away := func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("connection refused") }
		hangs := func(context.Context, string, string) (net.Conn, error) {
			client, server := net.Pipe()
			t.Cleanup(func() { server.Close() })
			return client, nil
		}
		reports := examine(ctx, t, redlatch.Options{}, away, hangs, with("", "").dial)
		for i, want := range []string{"it runs no scripts: connection refused", "it runs no scripts: no answer: "} {
			if f := reports[i].Findings; len(f) != 1 || f[0].Level != doctor.Fault || !strings.Contains(f[0].What, want) {
				t.Errorf("server %d: got %+v, want the fault %q", i, f, want)
			}
		}
		if f := reports[2].Findings; len(f) != 0 {
			t.Errorf("got %+v of a server that is right", f)
		}
	})
}

// The doctor tries each command that the scripts of locks use, and no other.
func TestCommands(t *testing.T) {
	t.Parallel()
	commands := func(call, files string) (all []string) {
		paths, err := filepath.Glob(files)
		if err != nil {
			t.Fatal(err)
		}
		for _, path := range paths {
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			for _, match := range regexp.MustCompile(call).FindAllStringSubmatch(string(text), -1) {
				all = append(all, match[1])
			}
		}
		slices.Sort(all)
		return slices.Compact(all)
	}
	used := commands(`call\('([A-Z]+)'`, "../../../../internal/script/lua/*.lua")
	used = slices.DeleteFunc(used, func(c string) bool { return c == "SELECT" || c == "PUBSUB" }) // the scripts do without these
	if tried := commands(`(?:call\(|\{)'([A-Z]+)'`, "examine.lua"); len(used) < 10 || !slices.Equal(used, tried) {
		t.Errorf("examine.lua tries\n%q, and the scripts use\n%q", tried, used)
	}
}
