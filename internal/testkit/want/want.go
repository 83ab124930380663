// Package want has the few assertions that the unit tests of this module share.
package want

import (
	"errors"
	"reflect"
	"strings"
	"testing"
)

// Equal reports an error unless got and want are deeply equal. what names the value in the message.
func Equal[T any](t testing.TB, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s = %+v, want %+v", what, got, want)
	}
}

// NoError ends the test if err is not nil.
func NoError(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("unexpected error: %v", err)
	}
}

// ErrorIs reports an error unless err wraps all the targets.
func ErrorIs(t testing.TB, err error, targets ...error) {
	t.Helper()
	for _, target := range targets {
		if !errors.Is(err, target) {
			t.Errorf("error = %v, want it to wrap %q", err, target)
		}
	}
}

// ErrorIsNot reports an error if err wraps any of the targets.
func ErrorIsNot(t testing.TB, err error, targets ...error) {
	t.Helper()
	for _, target := range targets {
		if errors.Is(err, target) {
			t.Errorf("error = %v, which must not wrap %q", err, target)
		}
	}
}

// ErrorContains reports an error unless the message of err contains text.
func ErrorContains(t testing.TB, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("error = %v, want it to contain %q", err, text)
	}
}
