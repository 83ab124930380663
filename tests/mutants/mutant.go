package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
)

// A mutant is a change to one line that breaks one rule on which a guarantee rests.
type mutant struct {
	guarantee string // the anchor of a heading in docs/guarantees.md
	rule      string
	file      string // relative to the root of the repository
	from, to  string // from is all or part of a line, and occurs exactly once in the file
	test      string // the test that must fail, preceded by its directory
}

// check returns the output of the test if it passes without the mutant and fails with it, and an error otherwise.
func (m mutant) check(ctx context.Context, root string) (output string, err error) {
	output, passed, err := m.runTest(ctx, root)
	if err != nil {
		return "", err
	}
	if !passed {
		return "", fmt.Errorf("%s fails even without the mutant:\n%s", m.test, output)
	}

	dir, err := os.MkdirTemp("", "mutant")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(dir)
	overlay, err := m.writeOverlay(root, dir)
	if err != nil {
		return "", err
	}

	output, passed, err = m.runTest(ctx, root, "-count=1", "-overlay="+overlay)
	if passed {
		return "", fmt.Errorf("the mutant in %s survives %s", m.file, m.test)
	}
	return output, err
}

// runTest runs the mutant's test as "make check" does. It returns an error if the test cannot be built or started.
func (m mutant) runTest(ctx context.Context, root string, flags ...string) (output string, passed bool, err error) {
	dir, name := path.Split(m.test)
	args := []string{"test", "-short", "-failfast", "-vet=off", "-timeout=1m", "-run=^" + name + "$"}
	cmd := exec.CommandContext(ctx, "go", append(args, flags...)...)
	cmd.Dir = filepath.Join(root, dir)
	cmd.Env = append(os.Environ(), "GOWORK=off")

	out, err := cmd.CombinedOutput()
	output = string(out)
	switch {
	case err == nil:
		return output, true, nil
	case strings.Contains(output, "--- FAIL: "+name), strings.Contains(output, "panic: "):
		return output, false, nil
	default:
		return "", false, fmt.Errorf("cannot run %s: %w\n%s", m.test, err, output)
	}
}

// writeOverlay writes the mutated file into dir, and returns the argument for the go command's -overlay flag.
func (m mutant) writeOverlay(root, dir string) (overlayPath string, err error) {
	source, err := m.apply(root)
	if err != nil {
		return "", err
	}

	sourcePath, overlayPath := filepath.Join(dir, path.Base(m.file)), filepath.Join(dir, "overlay.json")
	overlay, err := json.Marshal(map[string]any{"Replace": map[string]string{filepath.Join(root, m.file): sourcePath}})
	if err != nil {
		return "", err
	}
	return overlayPath, errors.Join(
		os.WriteFile(sourcePath, []byte(source), 0o600),
		os.WriteFile(overlayPath, overlay, 0o600),
	)
}

// apply returns the contents of the mutant's file with the line changed.
func (m mutant) apply(root string) (string, error) {
	source, err := os.ReadFile(filepath.Join(root, m.file))
	if err != nil {
		return "", err
	}
	if count := strings.Count(string(source), m.from); count != 1 {
		return "", fmt.Errorf("%s contains %q %d times, want once", m.file, m.from, count)
	}
	return strings.Replace(string(source), m.from, m.to, 1), nil
}

// repositoryRoot returns the parent of the tests module, which must contain the working directory.
func repositoryRoot() (string, error) {
	goMod, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return "", fmt.Errorf("cannot find the tests module: %w", err)
	}
	return filepath.Dir(filepath.Dir(strings.TrimSpace(string(goMod)))), nil
}
