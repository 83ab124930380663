package release_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const module = "github.com/redlatch/redlatch"

// A folder is a place to run commands.
type folder struct {
	t    *testing.T
	path string
	env  []string // in addition to the test's own
}

func (f folder) try(command ...string) (string, error) {
	cmd := exec.CommandContext(f.t.Context(), command[0], command[1:]...)
	cmd.Dir = f.path
	cmd.Env = append(cmd.Environ(), append(f.env, "GOWORK=off")...)
	output, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(output)), err
}

func (f folder) run(command ...string) string {
	f.t.Helper()
	output, err := f.try(command...)
	if err != nil {
		f.t.Fatalf("%v: %v\n%s", command, err, output)
	}
	return output
}

func (f folder) write(name, text string) {
	f.t.Helper()
	if err := os.WriteFile(filepath.Join(f.path, name), []byte(text), 0o600); err != nil {
		f.t.Fatal(err)
	}
}

func (f folder) commit(name, text string) {
	f.t.Helper()
	f.write(name, text)
	f.run("git", "add", "--all")
	f.run("git", "commit", "--message", "Change "+name)
}

// wantRefusal checks that releasing version fails with the given reason and changes no branch or tag.
func (f folder) wantRefusal(version, reason string) {
	f.t.Helper()
	before := f.run("git", "show-ref")
	if output, err := f.try("scripts/release.sh", "-apply", version); err == nil || !strings.Contains(output, reason) {
		f.t.Errorf("releasing %q: %v\n%s\nwant a failure that mentions %q", version, err, output, reason)
	}
	if after := f.run("git", "show-ref"); after != before {
		f.t.Errorf("a refused release changed the repository:\n%s", after)
	}
}

const changelog = "# Changelog\n\n## [Unreleased]\n\n- Something new.\n"

func newClone(t *testing.T) folder {
	repository, err := folder{t: t, path: "."}.try("git", "rev-parse", "--show-toplevel")
	if err != nil {
		t.Skipf("this is not a Git checkout: %s", repository)
	}
	clone := folder{t: t, path: t.TempDir()}
	clone.run("git", "clone", "--no-tags", repository, ".")
	clone.run("git", "config", "user.name", "Test")
	clone.run("git", "config", "user.email", "test@example.com")
	clone.run("git", "checkout", "-B", "main")
	clone.commit("CHANGELOG.md", changelog)
	return clone
}

func TestMistakenReleasesAreRefused(t *testing.T) {
	clone := newClone(t)
	for _, version := range []string{"", "0.1.0", "v0.1", "v2.0.0"} {
		clone.wantRefusal(version, "not a version")
	}

	clone.run("git", "tag", "adapters/goredis/v0.2.0")
	clone.wantRefusal("v0.2.0", "already exists")

	clone.commit("CHANGELOG.md", "## [Unreleased]\n\n## [0.0.1]\n\n- Something old.\n")
	clone.wantRefusal("v0.1.0", "nothing under [Unreleased]")

	clone.write("new.go", "package redlatch\n")
	clone.wantRefusal("v0.1.0", "uncommitted changes")
}

func TestReleaseCanBeUsedAndKeepsItsAPI(t *testing.T) {
	clone := newClone(t)
	start := clone.run("git", "rev-parse", "HEAD")

	clone.run("scripts/release.sh", "-apply", "v0.1.0")
	if changed := clone.run("git", "diff", "--name-only", start, "--", ":!*.md"); changed != "" {
		t.Errorf("the release changed %q on the branch; want only documents", changed)
	}
	const cloneInstructions = `(been|is) tagged|use a clone|go install \.|-replace`
	if found, _ := clone.try("git", "grep", "-E", cloneInstructions, "v0.1.0", "--", "*.md"); found != "" {
		t.Errorf("the release tells users to install from a clone:\n%s", found)
	}
	if all, tagged := clone.run("git", "tag"), clone.run("git", "tag", "--points-at", "HEAD~1"); all != tagged {
		t.Errorf("the tags are\n%s\nbut the release commit has only\n%s", all, tagged)
	}
	buildProgramWithRelease(t, clone)

	clone.commit("core/added.go", "package core\n\nfunc Added() {}\n")
	clone.commit("CHANGELOG.md", changelog)
	clone.wantRefusal("v0.1.1", "the API that tests/api lists")

	clone.run("env", "UPDATE_GOLDEN=1", "go", "test", "-C", "tests", "./api")
	clone.run("git", "commit", "--all", "--message", "List the new API")
	clone.wantRefusal("v0.1.1", "must have the same API")
}

// buildProgramWithRelease acts as a user, whose go command finds the project at the clone's tags.
func buildProgramWithRelease(t *testing.T, clone folder) {
	cache, proxy := clone.run("go", "env", "GOMODCACHE"), clone.run("go", "env", "GOPROXY")
	user := folder{t: t, path: t.TempDir(), env: []string{
		"GOMODCACHE=" + t.TempDir(), "GOFLAGS=-modcacherw",
		"GOPROXY=file://" + cache + "/cache/download," + proxy,
		"GONOPROXY=" + module, "GONOSUMDB=" + module,
		"GIT_CONFIG_COUNT=1",
		"GIT_CONFIG_KEY_0=url.file://" + clone.path + ".insteadOf",
		"GIT_CONFIG_VALUE_0=https://" + module,
	}}
	user.write("main.go", `package main

import (
	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/adapters/redigo"
)

func main() { redlatch.New(nil, redigo.New(nil)) }
`)
	user.run("go", "mod", "init", "example.com/user")
	user.run("go", "get", module+"/adapters/redigo@v0.1.0")
	user.run("go", "build", ".")
}
