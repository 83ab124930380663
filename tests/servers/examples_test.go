package servers_test

import (
	"context"
	"log"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	redigo "github.com/gomodule/redigo/redis"
	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"
	"github.com/valkey-io/valkey-go"

	"github.com/redlatch/redlatch"
	goredisadapter "github.com/redlatch/redlatch/adapters/goredis"
	redigoadapter "github.com/redlatch/redlatch/adapters/redigo"
	rueidisadapter "github.com/redlatch/redlatch/adapters/rueidis"
	valkeyadapter "github.com/redlatch/redlatch/adapters/valkeygo"
	"github.com/redlatch/redlatch/conformance/redistest"
	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/testkit/want"
)

// exampleClients are set up as in the documentation, because that is what people copy. They take only the
// addresses and the primary's name from an endpoint. TestFailoverTestsUseTheDocumentedSettings reads this file.
var exampleClients = []client{
	{"go-redis", dialGoRedisExample},
	{"redigo", dialRedigoExample},
	{"rueidis", dialRueidisExample},
	{"valkey-go", dialValkeyExample},
}

func dialGoRedisExample(t testing.TB, e endpoint) core.Scripter {
	var c *redis.Client
	if e.PrimaryName == "" {
		c = redis.NewClient(&redis.Options{Addr: e.Addrs[0]})
	} else {
		c = redis.NewFailoverClient(&redis.FailoverOptions{
			MasterName:    e.PrimaryName,
			SentinelAddrs: e.Addrs,
			Dialer:        redis.NewDialer(&redis.Options{DialTimeout: time.Second}),
			DialerRetries: 1,
			ReadTimeout:   time.Second,
		})
	}
	t.Cleanup(func() { c.Close() })
	return goredisadapter.New(c)
}

func dialRedigoExample(t testing.TB, e endpoint) core.Scripter {
	pool := newExamplePool(e)
	if e.PrimaryName != "" {
		pool = newSentinelPool(e)
	}
	t.Cleanup(func() { pool.Close() })
	return redigoadapter.New(pool)
}

func newSentinelPool(e endpoint) *redigo.Pool {
	pool := newExamplePool(e)
	pool.DialContext = func(ctx context.Context) (redigo.Conn, error) {
		addr, err := e.LookUpPrimary(ctx)
		if err != nil {
			return nil, err
		}
		return newExamplePool(endpointAt(addr)).DialContext(ctx)
	}
	return pool
}

func newExamplePool(e endpoint) *redigo.Pool {
	return &redigo.Pool{
		MaxIdle:     16,
		IdleTimeout: 3 * time.Minute,
		DialContext: func(ctx context.Context) (redigo.Conn, error) {
			return redigo.DialContext(ctx, "tcp", e.Addrs[0], redigo.DialReadTimeout(3*time.Second))
		},
	}
}

func dialRueidisExample(t testing.TB, e endpoint) core.Scripter {
	t.Helper()
	opts := rueidis.ClientOption{InitAddress: slices.Clone(e.Addrs)}
	if e.PrimaryName != "" {
		opts.Dialer = net.Dialer{Timeout: time.Second}
		opts.Sentinel = rueidis.SentinelOption{
			MasterSet: e.PrimaryName,
			Dialer:    net.Dialer{Timeout: time.Second, KeepAlive: time.Second},

			TopologyRefreshInterval: 5 * time.Second,
		}
	}
	c, err := rueidis.NewClient(opts)
	want.NoError(t, err)
	t.Cleanup(c.Close)
	return rueidisadapter.New(c)
}

func dialValkeyExample(t testing.TB, e endpoint) core.Scripter {
	t.Helper()
	opts := valkey.ClientOption{InitAddress: slices.Clone(e.Addrs)}
	if e.PrimaryName != "" {
		opts.Dialer = net.Dialer{Timeout: time.Second}
		opts.Sentinel = valkey.SentinelOption{
			MasterSet: e.PrimaryName,
			Dialer:    net.Dialer{Timeout: time.Second, KeepAlive: time.Second},

			TopologyRefreshInterval: 5 * time.Second,
		}
	}
	c, err := valkey.NewClient(opts)
	want.NoError(t, err)
	t.Cleanup(c.Close)
	return valkeyadapter.New(c)
}

// docs/clients.md shows the next function.

func connect(addr string) (rueidis.Client, error) {
	client, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{addr}, ForceSingleClient: true})
	if client != nil && err != nil {
		log.Printf("starting without %s: %v", addr, err)
		return client, nil // it connects once the server is back
	}
	return client, err
}

func TestRueidisServiceStartsWhileANodeIsDown(t *testing.T) {
	t.Parallel()
	servers := startServers(t, 3, nil)
	redistest.Do(t, servers[2].Kill)

	var nodes []core.Scripter
	for _, s := range servers {
		c, err := connect(s.Addr())
		want.NoError(t, err)
		t.Cleanup(c.Close)
		nodes = append(nodes, rueidisadapter.New(c))
	}
	p := newProvider(t, nil, nodes...)
	mustRelease(t, lockEachKind(t, p, "first")...)

	// Now a majority needs the node that was down.
	redistest.Do(t, servers[2].Restart)
	redistest.Do(t, servers[1].Kill)
	mustRelease(t, mustLock(t, redlatch.WaitForReady(p.Mutex("second"))))
}

func TestFailoverTestsUseTheDocumentedSettings(t *testing.T) {
	for typeName, files := range map[string][]string{
		"redis.Options":          {"README.md", "adapters/goredis/example_test.go"},
		"redis.FailoverOptions":  {"adapters/goredis/doc.go"},
		"redis.Pool":             {"adapters/redigo/example_test.go"},
		"rueidis.ClientOption":   {"adapters/rueidis/example_test.go"},
		"rueidis.SentinelOption": {"adapters/rueidis/doc.go"},
		"valkey.SentinelOption":  {"adapters/valkeygo/doc.go"},
		"valkey.ClientOption":    {"adapters/valkeygo/example_test.go"},
	} {
		tested := firstLiteral(t, "examples_test.go", typeName)
		for _, file := range files {
			if documented := firstLiteral(t, "../../"+file, typeName); documented != tested {
				t.Errorf("%s has\n\t%s\nbut the failover tests use\n\t%s", file, documented, tested)
			}
		}
	}

	tested := firstLiteral(t, "adapters_test.go", "redis.ClusterOptions")
	if documented := firstLiteral(t, "../../adapters/goredis/doc.go", "redis.ClusterOptions"); documented != tested {
		t.Errorf("package goredis advises\n\t%s\nbut the failover tests use\n\t%s", documented, tested)
	}
}

var (
	// commentsAndSpace keeps the code in a doc comment, whose lines start with "//" and a tab.
	commentsAndSpace = regexp.MustCompile(`// .*|//|\s`)

	// toDocumented replaces what this file has to write differently from the documentation.
	toDocumented = strings.NewReplacer(
		"redigo.", "redis.",
		"e.PrimaryName", `"main"`,
		"e.Addrs[0]", `"localhost:6379"`,
		"slices.Clone(e.Addrs)", `[]string{"localhost:6379"}`,
		"e.Addrs", `[]string{"sentinel-0:26379", "sentinel-1:26379", "sentinel-2:26379"}`,
	)
)

// firstLiteral returns the file's first composite literal of the given type, without comments and spaces.
func firstLiteral(t *testing.T, file, typeName string) string {
	t.Helper()
	content, err := os.ReadFile(file)
	want.NoError(t, err)

	_, rest, _ := strings.Cut(toDocumented.Replace(string(content)), typeName+"{")
	depth := 1
	for i, r := range rest {
		switch r {
		case '{':
			depth++
		case '}':
			depth--
		}
		if depth == 0 {
			return typeName + "{" + commentsAndSpace.ReplaceAllString(rest[:i+1], "")
		}
	}
	t.Fatalf("%s has no %s", file, typeName)
	return ""
}
