package main

import (
	"strings"
	"testing"
)

// The tour checks its own claims, so the test only has to run it to the end.
func TestTourRunsToTheEnd(t *testing.T) {
	var out strings.Builder
	if err := run(t.Context(), &out); err != nil {
		t.Fatalf("%v\n%s", err, &out)
	}
	if !strings.Contains(out.String(), "That was the tour") {
		t.Errorf("the tour ended early:\n%s", &out)
	}
}
