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
)

const modulePath = "github.com/redlatch/redlatch"

// TestReadmeCodeRuns builds each block of Go code in a module of its own, as a new user would, and runs it against
// servers that take the place of localhost:6379 to 6381. It must exit with status 0.
//
// A block is either a whole program, or statements that become the body of the function in fragmentProgram. The one
// that needs PostgreSQL is run by the tests of package fences instead.
func TestReadmeCodeRuns(t *testing.T) {
	for i, source := range goBlocks(t, "README.md") {
		t.Run(fmt.Sprint(i+1), func(t *testing.T) {
			t.Parallel()
			if strings.Contains(source, "fence.Pgx") {
				unindent := strings.NewReplacer("\t", "").Replace
				if !strings.Contains(unindent(readPackage(t, "examples/fences")), unindent(source)) {
					t.Errorf("README.md shows code that is not in examples/fences:\n%s", source)
				}
				return
			}

			if !strings.HasPrefix(source, "package main\n") {
				source = fmt.Sprintf(fragmentProgram, source)
			}
			for i, server := range redistest.Start(t, 3, nil) {
				source = strings.ReplaceAll(source, fmt.Sprint("localhost:", 6379+i), server.Addr())
			}
			runProgram(t, source)
		})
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

// A fragment either returns the result of running work, or declares its own locks and err.
const fragmentProgram = `package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/adapters/goredis"
)

var (
	client1 = redis.NewClient(&redis.Options{Addr: "localhost:6379"})
	client2 = redis.NewClient(&redis.Options{Addr: "localhost:6380"})
	client3 = redis.NewClient(&redis.Options{Addr: "localhost:6381"})

	locks, err = redlatch.New(nil, goredis.New(client1))

	_, _, _ = errors.Is, fmt.Errorf, time.Second // not every fragment uses these packages
)

func fragment(ctx context.Context, work func(context.Context) error) error {
	%s
	if err != nil {
		return err
	}
	return redlatch.Do(ctx, locks.Mutex("report"), work)
}

func main() {
	ran := false
	err := fragment(context.Background(), func(context.Context) error { ran = true; return nil })
	if err != nil || !ran {
		log.Fatalf("error: %%v; the work ran: %%v", err, ran)
	}
}
`

func runProgram(t *testing.T, source string) {
	dir := writeModule(t, map[string]string{"main.go": source})
	program := filepath.Join(dir, "program.exe")
	runIn(t, dir, "go", "build", "-mod=mod", "-ldflags=-s -w", "-o", program)
	runIn(t, dir, program)
}

// writeModule writes a module with the given sources, by file name, and returns its folder.
func writeModule(t *testing.T, files map[string]string) string {
	root, err := filepath.Abs(repoRoot)
	if err != nil {
		t.Fatal(err)
	}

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
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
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
