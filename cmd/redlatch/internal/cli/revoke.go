package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/redlatch/redlatch/admin"
)

const askHelp = `Ask the holders of a lock to release it.

The request reaches programs that use Lease.ReleaseRequested, and commands that
were started with "redlatch run --ask-signal". They are free to ignore it. So an
election's leader steps down only if its own function listens for the request.

Exit code 0 does not mean that any holder was listening. The exit code is 1 if
there is no process to ask, for example because the lock is free, is an owned
lock, or is held through another library.`

const revokeHelp = `Take a lock away from its holder.

The holder can no longer extend the lock, and usually finds out within two
seconds. A "redlatch run" command, or a program that uses
Lease.ReleaseRequested, finds out at once, and the owner of an owned lock at its
next call. Others get the lock when the holder releases it or when it expires,
so revoking does not create a second holder.

With --now the lock is free at once. The next holder may then start while the
revoked one is still working, so first make sure that its process has exited:
https://github.com/redlatch/redlatch/blob/main/docs/procedures.md#free-a-stuck-lock

--holder is required. If you omit it, nothing is revoked, and the error lists
the holders to choose from. The exit code is 1 if the lock has no holder.`

func (a *app) askCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "ask NAME",
		Short: "Ask the holders of a lock to release it",
		Long:  askHelp,
		Args:  oneLockName,
	}
	lockType := addTypeFlag(cmd)

	cmd.RunE = a.withStoredLocks(func(ctx context.Context, s *session, args []string) error {
		snapshots, err := s.lookUp(ctx, *lockType, args[0])
		if err != nil {
			return err
		}

		var asked []admin.Holder
		var names []string
		for _, snap := range snapshots {
			holders := slices.DeleteFunc(snap.holders(), cannotReceiveRequests)
			if len(holders) == 0 {
				continue
			}
			if err := admin.RequestRelease(ctx, snap.lock); err != nil {
				return err
			}
			asked, names = append(asked, holders...), append(names, listHolders(holders))
		}

		if len(asked) == 0 {
			return exitErrorf(exitNotLocked, "there is no process to ask: %s", summarize(args[0], snapshots))
		}
		return a.printResult(map[string]any{"asked": asked}, "asked %s to release %q", strings.Join(names, ", "), args[0])
	})
	return cmd
}

func cannotReceiveRequests(h admin.Holder) bool {
	return h.Foreign || h.Revoked || h.Released || h.Owner != ""
}

func (a *app) revokeCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "revoke NAME --holder HOLDER",
		Short: "Take a lock away from its holder",
		Long:  revokeHelp,
		Args:  oneLockName,
	}
	lockType := addTypeFlag(cmd)
	holder := cmd.Flags().String("holder", "", "the holder's ID, or its label or owner if that is unambiguous")
	now := cmd.Flags().Bool("now", false, "free the lock at once, at the risk of two holders")

	cmd.RunE = a.withStoredLocks(func(ctx context.Context, s *session, args []string) error {
		snapshots, err := s.lookUp(ctx, *lockType, args[0])
		if err != nil {
			return err
		}
		snap, h, err := findHolder(args[0], snapshots, *holder)
		if err != nil {
			return err
		}
		return s.revoke(ctx, snap, h, *now)
	})
	return cmd
}

func (s *session) revoke(ctx context.Context, snap *snapshot, h admin.Holder, now bool) error {
	revoke, consequence := admin.Revoke, "it stays locked until the holder releases it or it expires"
	switch {
	case now && h.Released:
		revoke, consequence = admin.RevokeNow, "its minimum hold time is canceled"
	case now:
		revoke, consequence = admin.RevokeNow, "the holder may keep working until it finds out"
	case h.Released:
		return fmt.Errorf("%s has already released %q; use --now to cancel its minimum hold time",
			nameOf(h), snap.Name)
	case !h.Until.IsZero():
		consequence += fmt.Sprintf(", in %v", roughly(time.Until(h.Until)))
	}

	if err := revoke(ctx, snap.lock, h.ID); err != nil {
		return err
	}
	return s.printResult(map[string]any{"revoked": h}, "revoked %q from %s; %s", snap.Name, nameOf(h), consequence)
}

// findHolder returns the one holder whose ID, label or owner is wanted.
func findHolder(name string, snapshots []*snapshot, wanted string) (*snapshot, admin.Holder, error) {
	var matchedLock *snapshot
	var matches []admin.Holder
	var allIDs, matchedIDs strings.Builder
	for _, snap := range snapshots {
		for _, h := range snap.Holders {
			allIDs.WriteString("\n  " + quoteIfNeeded(h.ID))
			names := []string{h.ID, quoteIfNeeded(h.ID), h.Label}
			if h.HasQuorum { // a node that has missed a release may have an earlier lock of the same owner
				names = append(names, h.Owner)
			}
			if wanted != "" && slices.Contains(names, wanted) {
				matchedLock, matches = snap, append(matches, h)
				matchedIDs.WriteString("\n  " + quoteIfNeeded(h.ID))
			}
		}
	}

	var err error
	switch {
	case len(matches) == 1:
		return matchedLock, matches[0], nil
	case allIDs.Len() == 0:
		err = exitErrorf(exitNotLocked, "%q has no holder", name)
	case wanted == "":
		err = fmt.Errorf("choose a holder of %q with --holder:%s", name, &allIDs)
	case len(matches) == 0: // the current holder may be a healthy successor, so it is not offered instead
		err = fmt.Errorf("%q no longer holds %q, or never did; nothing was revoked", wanted, name)
	default:
		err = fmt.Errorf("%q matches %d holders of %q; choose one of these:%s", wanted, len(matches), name, &matchedIDs)
	}
	return nil, admin.Holder{}, err
}
