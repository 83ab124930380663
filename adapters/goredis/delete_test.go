package goredis_test

import (
	"context"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/adapters/goredis"
	"github.com/redlatch/redlatch/adapters/internal/adaptertest"
)

// recording notes the names of the commands that go alone.
type recording struct {
	*goredis.Scripter
	names []string
}

func (r *recording) Pipeline(ctx context.Context, commands [][]string) ([]any, error) {
	if len(commands) == 1 {
		r.names = append(r.names, commands[0][0])
	}
	return r.Scripter.Pipeline(ctx, commands)
}

// A free mutex is given back by DELEX or DELIFEQ if the server has one of them and the user may run it, and else never.
func TestReleaseByTheServersCommand(t *testing.T) {
	ctx, addr := t.Context(), adaptertest.Server(t)
	if os.Getenv("REDLATCH_KIND") == "embedded" {
		t.Skip("miniredis tells scripts no version, and has no users")
	}
	admin := redis.NewClient(&redis.Options{Addr: addr})
	defer admin.Close()
	known := ""
	for _, command := range [][]any{{"DELEX", t.Name(), "IFEQ", "x"}, {"DELIFEQ", t.Name(), "x"}} {
		if admin.Do(ctx, command...).Err() == nil {
			known = command[0].(string)
		}
	}
	for user, want := range map[string]string{"all": known, "limited": ""} {
		rule := []any{"ACL", "SETUSER", t.Name() + user, "reset", "on", ">secret", "~*", "&*", "+@all"}
		if want != known {
			rule = append(rule, "-"+known)
		}
		if err := admin.Do(ctx, rule...).Err(); err != nil {
			t.Fatal(err)
		}
		defer admin.Do(ctx, "ACL", "DELUSER", t.Name()+user)
		client := redis.NewClient(&redis.Options{Addr: addr, Username: t.Name() + user, Password: "secret", ContextTimeoutEnabled: true})
		defer client.Close()
		node := &recording{Scripter: goredis.New(client)}
		locks, err := redlatch.New(nil, node)
		if err != nil {
			t.Fatal(err)
		}
		for range 50 {
			if err := redlatch.Do(ctx, locks.Mutex(t.Name()), func(context.Context) error { return nil }); err != nil {
				t.Fatal(err)
			}
		}
		if err := locks.Close(); err != nil {
			t.Fatal(err)
		}
		plain := slices.DeleteFunc(node.names, func(name string) bool { return name == "EVALSHA" })
		if got := strings.Join(slices.Compact(plain), " "); got != want {
			t.Errorf("user %s: locks were given back by %q beside scripts, want %q", user, got, want)
		}
		t.Logf("user %s: %q", user, want)
	}
}
