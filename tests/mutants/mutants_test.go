package main

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/redlatch/redlatch/internal/testkit/want"
)

// This test fails if a line that a mutant changes has been edited, or if the mutant's test has been renamed.
// It also fails if a mutant's guarantee does not exist, or if a safety guarantee has no mutant.
func TestMutantsApply(t *testing.T) {
	root, err := repositoryRoot()
	want.NoError(t, err)

	page, err := os.ReadFile(filepath.Join(root, "docs", "guarantees.md"))
	want.NoError(t, err)
	guarantees, safetyGuarantees := parseGuarantees(string(page))
	if len(safetyGuarantees) == 0 {
		t.Error(`docs/guarantees.md has no guarantees under "Safety"`)
	}
	for _, guarantee := range safetyGuarantees {
		if !slices.ContainsFunc(mutants, func(m mutant) bool { return m.guarantee == guarantee }) {
			t.Errorf("no mutant breaks docs/guarantees.md#%s", guarantee)
		}
	}

	seen := map[string]bool{}
	for _, m := range mutants {
		if seen[m.rule] {
			t.Errorf("%q is listed twice", m.rule)
		}
		seen[m.rule] = true

		if !slices.Contains(guarantees, m.guarantee) {
			t.Errorf("%q: docs/guarantees.md has no guarantee #%s", m.rule, m.guarantee)
		}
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

// parseGuarantees returns the anchors that GitHub generates for all guarantees, and for those under "Safety".
func parseGuarantees(page string) (all, safety []string) {
	punctuation := regexp.MustCompile(`[^\w -]`)
	isUnderSafety := false
	for line := range strings.Lines(page) {
		level, title, _ := strings.Cut(strings.TrimSpace(line), " ")
		switch level {
		case "##":
			isUnderSafety = title == "Safety"
		case "###":
			words := punctuation.ReplaceAllString(strings.ToLower(title), "")
			anchor := strings.ReplaceAll(words, " ", "-")
			all = append(all, anchor)
			if isUnderSafety {
				safety = append(safety, anchor)
			}
		}
	}
	return all, safety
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
