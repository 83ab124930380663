package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/spf13/cobra"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/admin"
	"github.com/redlatch/redlatch/cmd/redlatch/internal/scan"
	"github.com/redlatch/redlatch/internal/failure"
	"github.com/redlatch/redlatch/redlock"
	"github.com/redlatch/redlatch/semaphore"
)

// lockTypes lists the types of lock. A name can belong to a reader-writer lock and to one of the others, which
// share a key.
var lockTypes = []string{scan.Mutex, scan.RWMutex, scan.Semaphore}

// addTypeFlag adds --type to a command. Its value is empty if the command should try every type.
func addTypeFlag(cmd *cobra.Command) *string {
	lockType := cmd.Flags().String("type", "", "mutex, rw or semaphore (default whichever is in use)")
	_ = cmd.RegisterFlagCompletionFunc("type", cobra.FixedCompletions(lockTypes, cobra.ShellCompDirectiveNoFileComp))
	return lockType
}

func invalidType(lockType string) error {
	return fmt.Errorf("--type is %q; expected mutex, rw or semaphore", lockType)
}

func (s *session) lockerOf(id scan.Lock) (redlatch.Locker, error) {
	switch id.Type {
	case scan.Mutex:
		return redlock.NewMutex(s.engine, id.Name), nil
	case scan.RWMutex:
		return redlock.NewRWMutex(s.engine, id.Name), nil
	case scan.Semaphore:
		return semaphore.New(s.engine, id.Name, 1).Locker(), nil // package admin ignores the limit
	default:
		return nil, invalidType(id.Type)
	}
}

func (s *session) inspect(ctx context.Context, id scan.Lock) (*snapshot, error) {
	lock, err := s.lockerOf(id)
	if err != nil {
		return nil, err
	}
	state, err := admin.Inspect(ctx, lock)
	if err != nil {
		return nil, err
	}
	return s.newSnapshot(lock, state), nil
}

func (s *session) newSnapshot(lock redlatch.Locker, state *admin.State) *snapshot {
	snap := &snapshot{State: state, lock: lock, numNodes: len(s.nodes)}
	if state.Type == scan.Semaphore {
		snap.numNodes = 1
	}
	return snap
}

// lookUp returns the locks with the given name that are in use. If lockType is set, it returns that lock even
// if it is free. It warns about the nodes that failed.
func (s *session) lookUp(ctx context.Context, lockType, name string) ([]*snapshot, error) {
	types := lockTypes
	if lockType != "" {
		types = []string{lockType}
	}

	snapshots, errs := make([]*snapshot, len(types)), make([]error, len(types))
	var strayNodes []int
	var wg sync.WaitGroup
	for i, t := range types {
		wg.Go(func() { snapshots[i], errs[i] = s.inspect(ctx, scan.Lock{Type: t, Name: name}) })
	}
	if slices.Contains(types, scan.Semaphore) {
		wg.Go(func() { strayNodes = s.findStraySemaphore(ctx, name) })
	}
	wg.Wait()

	for _, node := range strayNodes {
		s.warnAboutStraySemaphore(name, node)
	}
	var inUse []*snapshot
	for _, snap := range snapshots {
		if snap != nil {
			s.warnAboutNodes(snap.Err)
			if lockType != "" || !snap.isIdle() {
				inUse = append(inUse, snap)
			}
		}
	}

	switch {
	case len(inUse) > 0:
		return inUse, nil
	case lockType != "":
		return nil, errs[0]
	default:
		return nil, checkFree(name, errs[0], errs[1], errs[2])
	}
}

// checkFree returns nil if it is certain that no lock has the given name. The arguments are the errors from
// inspecting each type, none of which was found in use.
func checkFree(name string, mutexErr, rwErr, semaphoreErr error) error {
	// The library's errors start with the type that we tried, which may not be the lock's.
	withoutType := func(err error) error { return fmt.Errorf("lock %q: %w", name, cmp.Or(errors.Unwrap(err), err)) }

	// A key can hold only one type, so it is normal for either the mutex or the semaphore to fail that way.
	switch {
	case rwErr != nil:
		return withoutType(rwErr)
	case mutexErr != nil && (!isWrongType(mutexErr) || semaphoreErr != nil):
		return withoutType(mutexErr)
	case semaphoreErr != nil && !isWrongType(semaphoreErr):
		return exitErrorf(exitUnavailable, "%q is not a held mutex or reader-writer lock, but it may be a semaphore "+
			"(use --type to rule that out): %w", name, semaphoreErr)
	default:
		return nil
	}
}

// findStraySemaphore returns the nodes other than the first on which the semaphore exists. It skips those that
// fail.
func (s *session) findStraySemaphore(ctx context.Context, name string) (nodes []int) {
	exists := make([]bool, len(s.nodes))
	var wg sync.WaitGroup
	for i := 1; i < len(s.nodes); i++ {
		wg.Go(func() {
			id := scan.Lock{Type: scan.Semaphore, Name: name}
			exists[i], _ = scan.Exists(ctx, s.nodes[i].client, s.options.KeyPrefix, id)
		})
	}
	wg.Wait()

	for i := range exists {
		if exists[i] {
			nodes = append(nodes, i)
		}
	}
	return nodes
}

func (s *session) warnAboutStraySemaphore(name string, node int) {
	s.warnOnce(fmt.Sprint("semaphore ", node, " ", name),
		"semaphore %q exists on node %d (%s), but semaphores use only the first node; "+
			"some client lists the nodes in another order, and has its own set of permits",
		name, node, s.nodes[node].addr)
}

// warnAboutNodes warns about each node that err blames.
func (s *session) warnAboutNodes(err error) {
	failure.Any(err, func(e *redlatch.NodeError) bool {
		if !isWrongType(e) {
			s.warnOnce(fmt.Sprint("node ", e.Node), "ignoring %s", message(e))
		}
		return false // visit them all
	})
}

// warnOnce prints a warning, unless it has printed one on the same subject.
func (s *session) warnOnce(subject, format string, args ...any) {
	if !s.warned[subject] {
		s.warned[subject] = true
		s.warnf(format, args...)
	}
}
