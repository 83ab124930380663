package want

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// Golden reports an error unless the file at path consists of the given lines. If the variable UPDATE_GOLDEN is
// set, it writes them to the file instead.
func Golden(t testing.TB, path string, lines []string) {
	t.Helper()
	content := strings.Join(lines, "\n") + "\n"
	if os.Getenv("UPDATE_GOLDEN") != "" {
		NoError(t, os.WriteFile(path, []byte(content), 0o600))
		return
	}

	stored, err := os.ReadFile(path)
	NoError(t, err)
	if string(stored) == content {
		return
	}

	storedLines := strings.Split(strings.TrimSuffix(string(stored), "\n"), "\n")
	for _, line := range storedLines {
		if !slices.Contains(lines, line) {
			t.Log("removed:", line)
		}
	}
	for _, line := range lines {
		if !slices.Contains(storedLines, line) {
			t.Log("added:  ", line)
		}
	}
	t.Errorf("%s has changed; if CONTRIBUTING.md allows that, run the test with UPDATE_GOLDEN=1", path)
}
