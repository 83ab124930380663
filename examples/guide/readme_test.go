package guide

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redlatch/redlatch/conformance/redistest"
)

const modulePath = "github.com/redlatch/redlatch"

// TestReadmeCodeRuns builds each block of Go code in a module of its own, as a new user would, and runs it against
// a server that takes the place of localhost:6379. It must exit with status 0.
//
// A block is either a whole program, or statements that become the body of the function in fragmentProgram.
// A block that is copied from this package is skipped, because other tests run it.
func TestReadmeCodeRuns(t *testing.T) {
	tested := readPackage(t, "examples/guide")
	for _, document := range []string{"README.md", "docs/clients.md"} {
		for i, block := range goBlocks(t, document) {
			isProgram := strings.Contains(block, "package main\n")
			if !isProgram && (document != "README.md" || strings.Contains(tested, block)) {
				continue
			}

			t.Run(fmt.Sprint(filepath.Base(document), "#", i+1), func(t *testing.T) {
				t.Parallel()
				source := block
				if !isProgram {
					source = wrapFragment(block)
				}
				addr := redistest.Start(t, 1, nil)[0].Addr()
				runProgram(t, strings.ReplaceAll(source, "localhost:6379", addr))
			})
		}
	}
}

const fragmentProgram = `
func fragment(ctx context.Context, client *redis.Client, locks *redlatch.Provider,
	work func(context.Context) error) error {
	{
%s
	}
	return nil
}

func main() {
	client := redis.NewClient(&redis.Options{Addr: "localhost:6379"})
	locks, err := redlatch.New(nil, goredis.New(client))
	if err != nil {
		log.Fatal(err)
	}
	defer locks.Close()

	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second) // this ends an election
	defer cancel()
	if err := fragment(ctx, client, locks, func(context.Context) error { return nil }); err != nil {
		log.Fatal(err)
	}
}
`

// importable lists the packages that a fragment may use.
var importable = []string{
	"context", "errors", "fmt", "log", "log/slog", "net/http", "time", "github.com/redis/go-redis/v9",
	modulePath, modulePath + "/adapters/goredis",
	modulePath + "/admin", modulePath + "/election", modulePath + "/observe", modulePath + "/owned",
}

func wrapFragment(fragment string) (source string) {
	body := fmt.Sprintf(fragmentProgram, fragment)
	code := regexp.MustCompile(`"[^"\n]*"|//.*`).ReplaceAllString(body, "")

	source = "package main\n"
	for _, path := range importable {
		name := strings.Replace(filepath.Base(path), "v9", "redis", 1)
		if regexp.MustCompile(`\b` + name + `\.[A-Z]`).MatchString(code) {
			source += fmt.Sprintf("import %q\n", path)
		}
	}
	return source + body
}

func runProgram(t *testing.T, source string) {
	root, err := filepath.Abs(repoRoot)
	if err != nil {
		t.Fatal(err)
	}

	// The program gets the adapter that it imports, and with it the oldest client that the adapter supports.
	goMod := fmt.Sprintf("module example.com/program\nrequire %s v0.0.0\nreplace %[1]s => %q\n", modulePath, root)
	var goSum string
	for _, match := range regexp.MustCompile(`/(adapters/\w+)"`).FindAllStringSubmatch(source, -1) {
		adapter, dir := modulePath+"/"+match[1], filepath.Join(root, match[1])
		goMod += fmt.Sprintf("require %s v0.0.0\nreplace %[1]s => %q\n", adapter, dir)
		goSum += readFile(t, dir, "go.sum")
	}

	dir := t.TempDir()
	for name, content := range map[string]string{"main.go": source, "go.mod": goMod, "go.sum": goSum} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute) // mostly for compiling
	defer cancel()
	program := filepath.Join(dir, "program.exe")
	for _, args := range [][]string{{"go", "build", "-mod=mod", "-ldflags=-s -w", "-o", program}, {program}} {
		cmd := exec.CommandContext(ctx, args[0], args[1:]...)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "GOWORK=off")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %v\n%s\n%s", args, err, out, source)
		}
	}
}
