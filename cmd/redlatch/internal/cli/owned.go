package cli

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/internal/ready"
	"github.com/redlatch/redlatch/owned"
)

const lockHelp = `Acquire a lock on behalf of an owner, and exit.

This is an owned lock: it belongs to the owner rather than to a process, so a
later step of a CI pipeline can renew or unlock it. Nothing extends it, and
nothing stops the owner's work when the TTL ends. While it is held, neither
redlatch run nor any other program can acquire the mutex with the same name.

By default it does not wait. With --wait, it joins the same queue as redlatch
run, and also waits for nodes that are down. It never waits for a lock that this
owner holds.

Jobs with the same owner share the lock, even the parallel jobs of one run. So
do not unlock after exit code 73, because the job that took the lock may still
be running.

Exit codes:

    0   the lock was acquired
    73  this owner already holds the lock, and its TTL is unchanged
    75  another owner or process holds the lock`

const lockExamples = `  export REDLATCH_OWNER=pipeline-4711/web
  redlatch lock deploy/prod --ttl 30m --wait 10m
  redlatch renew deploy/prod --ttl 30m
  redlatch unlock deploy/prod`

const renewHelp = `Set the remaining TTL of an owned lock, which may be longer or shorter than
before.

It never acquires the lock. If the nodes are down, it retries for 30s after its
first try has failed.

Exit codes:

    0   the lock was renewed
    1   the lock is not held, because it has expired or was unlocked or revoked
    75  another owner or process holds the lock`

const unlockHelp = `Release an owned lock.

If the nodes are down, it retries for 30s after its first try has failed. Exit
code 1 or 75 can then also mean that an earlier try has released the lock, and
its reply was lost.

With --force, it releases the lock whoever owns it, and does not wait for the
nodes. It still fails if a running process holds the mutex with that name; use
revoke for that. The owner is not told, so stop its job first. The lock may then
pass to a waiter, from which --force would take it too, so prefer --owner, or
follow these steps:
https://github.com/redlatch/redlatch/blob/main/docs/procedures.md#free-a-stuck-lock

Exit codes:

    0   the lock was released
    1   the lock is not held, because it has expired or was unlocked
    75  another owner or process holds the lock`

// ownedFlags holds the flags that the commands on owned locks share.
type ownedFlags struct {
	owner string
	ttl   time.Duration
}

func (f *ownedFlags) addOwner(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.owner, "owner", "", "who the lock belongs to; must name both the run and its job")
	allowEnvironment(cmd.Flags(), "owner")
}

func (f *ownedFlags) addTTL(cmd *cobra.Command) {
	cmd.Flags().Var(newDuration(&f.ttl, 0), "ttl", "time until the lock expires")
	_ = cmd.MarkFlagRequired("ttl") // the flag exists
}

var errNoOwner = errors.New("the owner is missing; use --owner or set REDLATCH_OWNER")

func (s *session) ownedLock(name string) *owned.Lock { return owned.New(s.engine, name) }

func (a *app) lockCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "lock NAME --owner OWNER --ttl DURATION",
		Short:   "Acquire an owned lock, which another process can renew or unlock",
		Long:    lockHelp,
		Example: lockExamples,
		Args:    oneLockName,
	}
	var f ownedFlags
	f.addOwner(cmd)
	f.addTTL(cmd)
	var wait time.Duration
	cmd.Flags().VarP(newDuration(&wait, 0), "wait", "w", "how long to wait if the lock is held or the nodes are down")
	data := cmd.Flags().String("data", "", "`text` to store with the lock, for redlatch show --data")

	cmd.RunE = a.withSession(func(ctx context.Context, s *session, args []string) error {
		if f.owner == "" {
			return errNoOwner
		}

		// The first try is not limited by --wait, which may be shorter than a round trip.
		lock := s.ownedLock(args[0])
		record, err := lock.TryAcquire(ctx, f.owner, f.ttl, []byte(*data))
		if wait > 0 && isWorthWaitingFor(err, f.owner) {
			s.warnf("waiting: %s", message(err))
			waitCtx, cancel := context.WithTimeout(ctx, wait)
			defer cancel()
			record, err = ready.Wait(waitCtx, func(ctx context.Context) (owned.Record, error) {
				return lock.Acquire(ctx, f.owner, f.ttl, []byte(*data))
			})
		}
		if err != nil {
			return acquireError(err)
		}
		return a.printRecord("locked", args[0], record)
	})
	return cmd
}

// isWorthWaitingFor reports whether err is about another holder than owner, or about nodes that may recover.
func isWorthWaitingFor(err error, owner string) bool {
	if held := (*owned.HeldError)(nil); errors.As(err, &held) {
		return held.Holder.Owner != owner
	}
	return ready.IsOutage(err)
}

// waitOutOutage calls try, and repeats it for a while if the nodes are down. The limit does not apply to the first
// try, because --timeout may be longer.
func (a *app) waitOutOutage(
	ctx context.Context, try func(context.Context) (owned.Record, error),
) (owned.Record, error) {
	record, err := try(ctx)
	if !ready.IsOutage(err) || ctx.Err() != nil {
		return record, err
	}

	a.warnf("waiting for the nodes: %s", message(err))
	ctx, cancel := context.WithTimeout(ctx, defaultOutageTimeout)
	defer cancel()
	return ready.Wait(ctx, try)
}

func (a *app) renewCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "renew NAME --owner OWNER --ttl DURATION",
		Short: "Set the remaining TTL of an owned lock",
		Long:  renewHelp,
		Args:  oneLockName,
	}
	var f ownedFlags
	f.addOwner(cmd)
	f.addTTL(cmd)

	cmd.RunE = a.withStoredLocks(func(ctx context.Context, s *session, args []string) error {
		if f.owner == "" {
			return errNoOwner
		}
		record, err := a.waitOutOutage(ctx, func(ctx context.Context) (owned.Record, error) {
			return s.ownedLock(args[0]).Renew(ctx, f.owner, f.ttl)
		})
		if err != nil {
			return err
		}
		return a.printRecord("renewed", args[0], record)
	})
	return cmd
}

func (a *app) unlockCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "unlock NAME {--owner OWNER | --force}",
		Short: "Release an owned lock",
		Long:  unlockHelp,
		Args:  oneLockName,
	}
	var f ownedFlags
	f.addOwner(cmd)
	force := cmd.Flags().Bool("force", false, "release the lock whoever owns it")
	cmd.MarkFlagsMutuallyExclusive("owner", "force")

	cmd.RunE = a.withStoredLocks(func(ctx context.Context, s *session, args []string) (err error) {
		lock := s.ownedLock(args[0])
		var record owned.Record
		switch {
		case *force: // a later try could take the lock from the next owner
			record, err = lock.ForceRelease(ctx)
			if errors.Is(err, redlatch.ErrNotAcquired) {
				err = exitErrorf(exitHeld, "%q is held by a process rather than an owner; use redlatch revoke", args[0])
			}
		case f.owner == "":
			err = errNoOwner
		default:
			record, err = a.waitOutOutage(ctx, func(ctx context.Context) (owned.Record, error) {
				return owned.Record{Owner: f.owner}, lock.Release(ctx, f.owner)
			})
		}
		if err != nil {
			return err
		}

		result := ownedResult{Name: args[0], Owner: record.Owner}
		return a.printResult(result, "unlocked %q, which was owned by %q", result.Name, result.Owner)
	})
	return cmd
}

// An ownedResult is the JSON output of the commands on owned locks. It never has the lock's data.
type ownedResult struct {
	Name       string    `json:"name"`
	Owner      string    `json:"owner"`
	Token      int64     `json:"token,omitzero"`
	ValidUntil time.Time `json:"valid_until,omitzero"`
}

func (a *app) printRecord(verb, name string, r owned.Record) error {
	return a.printResult(ownedResult{name, r.Owner, r.Token, r.ValidUntil},
		"%s %q for %q until %s, with token %d", verb, name, r.Owner, r.ValidUntil.Format(time.DateTime), r.Token)
}
