package guide

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redlatch/redlatch/conformance/redistest"
	"github.com/redlatch/redlatch/internal/testkit/want"
)

const modulePath = "github.com/redlatch/redlatch"

// TestReadmeCodeRuns builds the README's program in a module of its own, as a new user would, and runs it against a
// server that takes the place of localhost:6379.
func TestReadmeCodeRuns(t *testing.T) {
	t.Parallel()
	blocks := goBlocks(t, "README.md")
	if len(blocks) != 1 {
		t.Fatalf("README.md has %d blocks of Go code, but this test runs exactly one", len(blocks))
	}
	source := strings.ReplaceAll(blocks[0], "localhost:6379", redistest.Start(t, 1, nil)[0].Addr())

	dir := writeModule(t, map[string]string{"main.go": source})
	if out := runIn(t, dir, "go", "run", "-mod=mod", "."); !strings.Contains(out, "only one process") {
		t.Errorf("the work has not run:\n%s", out)
	}
}

// The root module has no Redis client, so its own tests run its examples on fake nodes.
func TestExamplesOfTheRootPackageRunOnRealServers(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3, nil)
	setup := fmt.Sprintf(realExampleSetup, servers[0].Addr(), servers[1].Addr(), servers[2].Addr())
	dir := writeModule(t, map[string]string{
		"example_test.go": readFile(t, repoRoot, "example_test.go"),
		"setup_test.go":   setup,
	})

	if out := runIn(t, dir, "go", "test", "-mod=mod", "-v"); !strings.Contains(out, "--- PASS: ExampleOwnedLock") {
		t.Errorf("the examples have not run:\n%s", out)
	}
}

const realExampleSetup = `package redlatch_test

import (
	"database/sql"
	"net/http"

	"github.com/redis/go-redis/v9"

	"github.com/redlatch/redlatch"
	adapter "github.com/redlatch/redlatch/adapters/goredis"
)

var (
	client1 = redis.NewClient(&redis.Options{Addr: %q})
	client2 = redis.NewClient(&redis.Options{Addr: %q})
	client3 = redis.NewClient(&redis.Options{Addr: %q})
	client  = client1

	goredis  = struct{ New func(adapter.Client) *adapter.Scripter }{adapter.New}
	locks, _ = redlatch.New(nil, goredis.New(client))

	db     *sql.DB
	server http.Server
)
`

// writeModule writes a module with the given sources, by file name, and returns its folder.
func writeModule(t *testing.T, files map[string]string) string {
	root, err := filepath.Abs(repoRoot)
	want.NoError(t, err)

	// The module gets the adapter that it imports, and with it the client that the adapter requires.
	sources := strings.Join(slices.Collect(maps.Values(files)), "\n")
	files["go.mod"] = fmt.Sprintf("module example.com/program\nrequire %s v0.0.0\nreplace %[1]s => %q\n", modulePath, root)
	for _, match := range regexp.MustCompile(`/(adapters/\w+)"`).FindAllStringSubmatch(sources, -1) {
		adapter, dir := modulePath+"/"+match[1], filepath.Join(root, match[1])
		files["go.mod"] += fmt.Sprintf("require %s v0.0.0\nreplace %[1]s => %q\n", adapter, dir)
		files["go.sum"] += readFile(t, dir, "go.sum")
	}

	dir := t.TempDir()
	for name, content := range files {
		want.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
	}
	return dir
}

// runIn runs a command that must succeed, and returns its output.
func runIn(t *testing.T, dir string, args ...string) string {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute) // mostly for compiling
	defer cancel()

	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "GOWORK=off")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %v\n%s", args, err, out)
	}
	return string(out)
}
