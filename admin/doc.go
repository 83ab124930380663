// Package admin lets operators list the holders and waiters of a lock, and take a lock away from its holder.
// The redlatch command does the same from a shell.
//
// Its functions accept any of this module's locks, and need replies from a majority of the lock's nodes.
// Either side of a reader-writer lock stands for the whole lock.
//
//	state, err := admin.Inspect(ctx, locks.Mutex("report"))
//	...
//	for _, h := range state.Holders {
//		fmt.Println(h.Label, "since", h.Since)
//	}
//
// There are three ways to free a lock. [RequestRelease] leaves the decision to the holder. [Revoke] ends the
// lease without ever allowing two holders. [RevokeNow] frees the lock at once, at the risk of two holders.
package admin
