package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/redlatch/redlatch/admin"
	"github.com/redlatch/redlatch/cmd/redlatch/internal/scan"
	"github.com/redlatch/redlatch/internal/backoff"
	"github.com/redlatch/redlatch/owned"
)

const showHelp = `Show the holders and waiters of a lock.

One waiter may stand for many goroutines of a process. A holder that is marked
"minority" is an attempt in progress, or a leftover that will expire. "possibly
held" means that the answer depends on a node that did not reply.

While the first node is down, a name is reported as free only with --type mutex
or --type rw.`

func (a *app) showCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "show NAME",
		Short: "Show the holders and waiters of a lock",
		Long:  showHelp,
		Args:  oneLockName,
	}
	lockType := addTypeFlag(cmd)
	withData := cmd.Flags().Bool("data", false, "also print the data that is stored with an owned lock")

	cmd.RunE = a.withStoredLocks(func(ctx context.Context, s *session, args []string) error {
		snapshots, err := s.lookUp(ctx, *lockType, args[0])
		if err == nil {
			err = s.readData(ctx, snapshots)
		}
		switch {
		case err != nil:
			return err
		case a.json:
			return a.printSnapshotsAsJSON(args[0], snapshots, *withData)
		case len(snapshots) == 0:
			_, err := fmt.Fprintln(a.stdout, summarize(args[0], nil))
			return err
		}

		table := a.stdout.table()
		for _, snap := range snapshots {
			snap.printDetails(table, *withData)
		}
		return table.Flush()
	})
	return cmd
}

// readData adds the data to the snapshot of an owned lock, unless the lock has changed hands since.
func (s *session) readData(ctx context.Context, snapshots []*snapshot) error {
	for _, snap := range snapshots {
		if snap.owner() == "" {
			continue
		}

		record, err := s.ownedLock(snap.Name).Get(ctx)
		if held, ok := errors.AsType[*owned.HeldError](err); ok {
			record = held.Holder // a revoked lock still has its data
		} else if err != nil && !errors.Is(err, owned.ErrNotLocked) {
			return err
		}
		if record.Owner == snap.owner() {
			snap.data = record.Data
		}
	}
	return nil
}

// printSnapshotsAsJSON prints one object for each lock with the given name, or one that says that there is none.
func (a *app) printSnapshotsAsJSON(name string, snapshots []*snapshot, withData bool) error {
	if len(snapshots) == 0 {
		return a.stdout.printJSON(map[string]any{
			"name": name, "held": false, "holders": []any{}, "waiters": []any{}, "status": "free",
		})
	}
	for _, snap := range snapshots {
		if err := a.stdout.printJSON(snap.jsonValue(withData)); err != nil {
			return err
		}
	}
	return nil
}

// summarize describes all the locks with the given name in one line.
func summarize(name string, snapshots []*snapshot) string {
	if len(snapshots) == 0 {
		return fmt.Sprintf("%q is free", name)
	}

	var parts []string
	for _, snap := range snapshots {
		parts = append(parts, snap.headline())
		if n := len(snap.Waiters); n > 0 {
			parts = append(parts, plural(n, "waiter"))
		}
	}
	return strings.Join(parts, "; ")
}

// printDetails prints the lock as rows of a two-column table.
func (s *snapshot) printDetails(w io.Writer, withData bool) {
	fmt.Fprintln(w, summarize(s.Name, []*snapshot{s}))

	for _, h := range s.Holders {
		if h.HasQuorum {
			s.printHolder(w, h, withData)
		} else {
			fmt.Fprintf(w, "  minority\t%s has only %d of %d nodes, and does not hold the lock\n",
				nameOf(h), h.Nodes, s.numNodes)
		}
	}

	for i, waiter := range s.Waiters {
		fmt.Fprintf(w, "  waiter %d\t%s, for %v", i+1, labelOf(waiter.Label), roughly(time.Since(waiter.Since)))
		if s.Type == scan.RWMutex && !waiter.Shared {
			fmt.Fprint(w, ", wants to write")
		}
		if waiter.Notified {
			fmt.Fprint(w, ", has been notified")
		}
		fmt.Fprintln(w)
	}
}

func (s *snapshot) printHolder(w io.Writer, h admin.Holder, withData bool) {
	row := func(name, format string, args ...any) {
		fmt.Fprintf(w, "    %s\t%s\n", name, fmt.Sprintf(format, args...))
	}

	fmt.Fprintf(w, "  holder\t%s\n", nameOf(h))
	row("id", "%s", quoteIfNeeded(h.ID))
	if !h.Since.IsZero() {
		row("since", "%s (%v ago)", h.Since.Format(time.DateTime), roughly(time.Since(h.Since)))
	}
	row("expires", "%s", describeExpiry(h))
	if h.Token > 0 {
		row("token", "%d", h.Token)
	}
	if h.Slot >= 0 {
		row("slot", "%d", h.Slot)
	}
	if h.Permits > 1 {
		row("permits", "%d", h.Permits)
	}
	if h.Nodes < s.numNodes {
		row("nodes", "%d of %d", h.Nodes, s.numNodes)
	}

	switch data := s.data; {
	case h.Owner == "" || len(data) == 0:
	case withData:
		row("data", "%s", quoteIfNeeded(string(data)))
	default:
		row("data", "%s; use --data to print it", plural(len(data), "byte"))
	}
}

func describeExpiry(h admin.Holder) string {
	remaining := roughly(time.Until(h.Until))
	switch {
	case h.Until.IsZero():
		return "never: the key has no TTL"
	case h.Revoked:
		return fmt.Sprintf("in %v, or when it is released (revoked)", remaining)
	case h.Released:
		return fmt.Sprintf("in %v (minimum hold time)", remaining)
	case h.Owner != "":
		return fmt.Sprintf("in %v, unless it is renewed", remaining)
	default:
		return fmt.Sprintf("in %v, unless it is extended", remaining)
	}
}

func (a *app) watchCommand() *cobra.Command {
	const minInterval = 10 * time.Millisecond

	cmd := &cobra.Command{
		Use:   "watch NAME",
		Short: "Print a line whenever a lock changes",
		Long: `Print a line whenever the holders of a lock or the number of its waiters change,
until interrupted.

It polls the nodes, so it misses changes that are undone within --interval.`,
		Args: oneLockName,
	}
	lockType := addTypeFlag(cmd)
	var interval time.Duration
	cmd.Flags().Var(newDuration(&interval, time.Second), "interval", "the time between polls")

	cmd.RunE = a.withStoredLocks(func(ctx context.Context, s *session, args []string) error {
		if interval < minInterval {
			return fmt.Errorf("--interval is %v; it must be at least %v", interval, minInterval)
		}
		return s.watch(ctx, *lockType, args[0], interval)
	})
	return cmd
}

// watch returns when ctx ends. It rides out outages, unless the very first poll fails.
func (s *session) watch(ctx context.Context, lockType, name string, interval time.Duration) error {
	const outage = "outage"

	for previous := ""; ; {
		snapshots, err := s.lookUp(ctx, lockType, name)
		switch current := summarize(name, snapshots); {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil && (previous == "" || !isOutage(err)):
			return err
		case err != nil && previous != outage:
			previous = outage
			s.warnf("%s", message(err))
		case err == nil && current != previous:
			previous = current
			if err := s.printChange(name, snapshots); err != nil {
				return err
			}
		}

		if !backoff.Sleep(ctx, interval) {
			return ctx.Err()
		}
	}
}

func (a *app) printChange(name string, snapshots []*snapshot) error {
	if a.json {
		return a.printSnapshotsAsJSON(name, snapshots, false)
	}
	_, err := fmt.Fprintln(a.stdout, time.Now().Format(time.TimeOnly), summarize(name, snapshots))
	return err
}
