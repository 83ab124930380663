package testenv

import (
	"bytes"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/redlatch/redlatch/internal/testkit/want"
)

const repoRoot = "../../.."

// Each case runs this test again, in a process that can find no other program.
func TestNeedServersOnAMachineWithoutAny(t *testing.T) {
	if os.Getenv("REDLATCH_TEST_CHILD") != "" {
		NeedServers(t)
		return
	}
	if _, err := os.Stat(filepath.Join(repoRoot, "adapters")); err != nil {
		t.Skip("this is not a clone")
	}

	for _, c := range []struct{ dir, env, want string }{
		{".", "", "--- SKIP"},
		{".", "CI=true", "--- FAIL"},
		{".", "CI=true REDLATCH_ADDRS=127.0.0.1:1", "--- PASS"},
		{"/", "CI=true", "--- SKIP"},
	} {
		child := exec.Command(os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$")
		child.Dir, child.Env = c.dir, append(strings.Fields(c.env), "REDLATCH_TEST_CHILD=1")
		if output, _ := child.CombinedOutput(); !strings.Contains(string(output), c.want) {
			t.Errorf("in %s with %q, want %q in the output:\n%s", c.dir, c.env, c.want, output)
		}
	}
}

func TestSearchesSkipHiddenFolders(t *testing.T) {
	dir := t.TempDir()
	want.NoError(t, os.CopyFS(dir, fstest.MapFS{"a/b/file": {}, "a/.cache/file": {}, ".worktrees/b/file": {}}))

	found, err := fs.Glob(VisibleFiles(dir), "*/*/file")
	want.NoError(t, err)
	want.Equal(t, "files", strings.Join(found, " "), "a/b/file")
}

// The make targets set REDLATCH_SERVERS, so they would not notice a package whose plain "go test" pulls an image.
func TestPackagesThatStartServersChooseThemFirst(t *testing.T) {
	repository := VisibleFiles(repoRoot)
	tests := map[string][]byte{} // by folder
	want.NoError(t, fs.WalkDir(repository, ".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := fs.ReadFile(repository, path)
		tests[filepath.Dir(path)] = append(tests[filepath.Dir(path)], source...)
		return err
	}))

	startsServers := regexp.MustCompile(`redistest\.(Start|Open)`)
	for dir, source := range tests {
		if startsServers.Match(source) && !bytes.Contains(source, []byte("testenv.ChooseServers()")) {
			t.Errorf("the TestMain of %s must call testenv.ChooseServers", dir)
		}
	}
}
