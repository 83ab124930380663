package redlatch

import (
	"context"

	"github.com/redlatch/redlatch/internal/failure"
)

// Do acquires l, calls fn, and releases l when fn returns, panics or calls runtime.Goexit.
//
// The context passed to fn is a child of ctx that also ends with the lease, before anyone else can acquire the lock,
// and [context.Cause] then says why. It carries the lease only to detect deadlocks; see [WithoutLeases]. If fn needs
// the [Lease], say for its fencing token, use [DoWithLease].
//
// The result tells the caller what happened to the work:
//
//   - An error that wraps [ErrNotRun] means that fn was not called, so it is safe to try again. The error
//     also says why, as the error of Lock does.
//   - An error that wraps [ErrLost] means that fn ran, but was not protected throughout. It also wraps fn's
//     own error, if there was one, but matches [context.Canceled] only if the caller has canceled ctx.
//   - Anything else, including nil, is what fn returned.
//
// If a server loses the lock during short work, the release finds that out. If the release fails or has to be sent
// twice, Do can miss the loss and return nil. It can also report a false loss if the server comes back empty; see
// [core.Lease.Release]. To check, use DoWithLease and end fn with [core.Lease.Confirm].
//
// A release that fails is reported to the observer, and retried unless the lock has passed on. It is no error of Do.
// If ctx has ended, as it does on SIGTERM, Do still waits for the release for as long as healthy nodes need. Closing
// the provider waits for slower ones.
func Do(ctx context.Context, l Locker, fn func(ctx context.Context) error) error {
	return DoWithLease(ctx, l, func(ctx context.Context, _ *Lease) error { return fn(ctx) })
}

// DoWithLease is like [Do], and has the same results, but also passes fn the lease, for example for its fencing token
// or its slot. fn must not release the lease or call its Run method: the rest of fn would be unprotected, and no error
// would say so.
func DoWithLease(ctx context.Context, l Locker, fn func(ctx context.Context, lease *Lease) error) error {
	lease, err := wrap(l).Lock(ctx)
	if err != nil {
		return failure.Also(err, ErrNotRun)
	}
	return lease.Run(ctx, func(ctx context.Context) error { return fn(ctx, lease) })
}
