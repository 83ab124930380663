//go:build !unix

package redistest

import (
	"context"
	"errors"
)

// Child processes and watchdogs rely on Unix signals and a shell.

var errNotUnix = errors.New("child processes require Unix")

type processBackend struct{}

func (processBackend) check(context.Context, request) error          { return errNotUnix }
func (processBackend) start(context.Context, spec) (instance, error) { return nil, errNotUnix }

func startWatchdog(string, ...string) (stop func(), err error) { return func() {}, nil }
