package main

import (
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redlatch/redlatch/internal/testkit/want"
)

// This test fails if a line that a mutant changes has been edited, or if the mutant's test has been renamed.
func TestMutantsApply(t *testing.T) {
	root, err := repositoryRoot()
	want.NoError(t, err)

	seen := map[string]bool{}
	for _, m := range mutants {
		if seen[m.rule] {
			t.Errorf("%q is listed twice", m.rule)
		}
		seen[m.rule] = true

		if m.from == m.to || strings.Contains(m.from+m.to, "\n") {
			t.Errorf("%q: the mutant must change exactly one line", m.rule)
		}
		if _, err := m.apply(root); err != nil {
			t.Errorf("%q: %v", m.rule, err)
		}
		if dir, name := path.Split(m.test); !hasTest(t, filepath.Join(root, dir), name) {
			t.Errorf("%q: there is no test %s", m.rule, m.test)
		}
	}
}

func hasTest(t *testing.T, dir, name string) bool {
	files, err := filepath.Glob(filepath.Join(dir, "*_test.go"))
	want.NoError(t, err)

	for _, file := range files {
		source, err := os.ReadFile(file)
		want.NoError(t, err)
		if strings.Contains(string(source), "\nfunc "+name+"(") {
			return true
		}
	}
	return false
}
