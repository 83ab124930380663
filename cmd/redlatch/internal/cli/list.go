package cli

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/redlatch/redlatch/cmd/redlatch/internal/scan"
	"github.com/redlatch/redlatch/internal/failure"
)

const listHelp = `List the locks that have holders or waiters.

In PATTERN, an asterisk matches any text and a question mark matches one
character. Quote it for the shell.

This iterates over all keys of all servers with SCAN. A lock that is used only
through another library, such as redsync, is not listed, but redlatch show can
describe it if you know its name.`

func (a *app) listCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "ls [PATTERN]",
		Short: "List the locks that have holders or waiters",
		Long:  listHelp,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 1 {
				return fmt.Errorf("ls takes at most one pattern, but got %d; quote it for the shell", len(args))
			}
			return nil
		},
		RunE: a.withSession(func(ctx context.Context, s *session, args []string) error {
			pattern := "*"
			if len(args) > 0 {
				pattern = args[0]
			}
			return s.list(ctx, pattern)
		}),
	}
}

func (s *session) list(ctx context.Context, pattern string) error {
	matcher, err := compilePattern(pattern)
	if err != nil {
		return err
	}
	locks, err := s.scanNodes(ctx, matcher)
	if err != nil {
		return err
	}
	snapshots, err := s.inspectAll(ctx, locks)
	if err != nil {
		return err
	}

	if s.json {
		for _, snap := range snapshots {
			if err := s.stdout.printJSON(snap.jsonValue(false)); err != nil {
				return err
			}
		}
		return nil
	}

	table := s.stdout.table()
	fmt.Fprintln(table, "NAME\tTYPE\tAGE\tWAITERS\tSTATUS")
	for _, snap := range snapshots {
		age := "-"
		if holders := snap.holders(); len(holders) > 0 && !holders[0].Since.IsZero() {
			age = roughly(time.Since(holders[0].Since)).String()
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%d\t%s\n",
			quoteIfNeeded(snap.Name), snap.Type, age, len(snap.Waiters), snap.status())
	}
	return table.Flush()
}

// compilePattern translates the wildcards * and ?. Unlike those of path.Match, they also match a slash.
func compilePattern(pattern string) (*regexp.Regexp, error) {
	expression := strings.NewReplacer(`\*`, `.*`, `\?`, `.`).Replace(regexp.QuoteMeta(pattern))
	return regexp.Compile(`(?s)^` + expression + `$`)
}

// scanNodes returns the locks whose names match, in the order of their names. A held lock is on a majority of the
// nodes, so a minority may fail.
func (s *session) scanNodes(ctx context.Context, matcher *regexp.Regexp) ([]scan.Lock, error) {
	found, errs := make([]map[scan.Lock]bool, len(s.nodes)), make([]error, len(s.nodes))
	var wg sync.WaitGroup
	for i, n := range s.nodes {
		wg.Go(func() { found[i], errs[i] = scan.Locks(ctx, n.client, s.options.KeyPrefix) })
	}
	wg.Wait()

	var locks []scan.Lock
	var failures []error
	for i := range s.nodes {
		if errs[i] != nil {
			failures = append(failures, s.nodeError(i, errs[i]))
			continue
		}
		for _, lock := range slices.SortedFunc(maps.Keys(found[i]), compareLocks) {
			switch {
			case !matcher.MatchString(lock.Name):
			case lock.Type == scan.Semaphore && i > 0:
				s.warnAboutStraySemaphore(lock.Name, i)
			default:
				locks = append(locks, lock)
			}
		}
	}

	if len(s.nodes)-len(failures) < s.quorum() {
		return nil, failure.Join(failures...)
	}
	s.warnAboutNodes(failure.Join(failures...))
	if errs[0] != nil {
		s.warnf("semaphores are not listed, because they are only on node 0")
	}

	slices.SortFunc(locks, compareLocks)
	return slices.Compact(locks), nil
}

func compareLocks(a, b scan.Lock) int {
	return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Type, b.Type))
}

// inspectAll returns the snapshots of those locks that are in use.
func (s *session) inspectAll(ctx context.Context, locks []scan.Lock) ([]*snapshot, error) {
	const concurrency = 64 // enough to fill the library's batches

	snapshots := make([]*snapshot, len(locks))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(concurrency)
	for i, lock := range locks {
		group.Go(func() (err error) {
			snapshots[i], err = s.inspect(ctx, lock)
			if isWrongType(err) { // another program's key that looks like ours, or a name that has changed its type
				return nil
			}
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(snapshots, func(snap *snapshot) bool { return snap == nil || snap.isIdle() }), nil
}
