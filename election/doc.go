// Package election chooses one of several processes as the leader, and another when that one stops or fails.
// The leader is the process that holds a mutex.
//
//	err := election.Run(ctx, locks.Mutex("leader"), func(ctx context.Context, lease *redlatch.Lease) error {
//		err := serve(ctx, lease.Token()) // ctx ends when the leadership does
//		if err != nil && !errors.Is(err, ctx.Err()) {
//			log.Print(err)
//			time.Sleep(time.Second) // before the next leader tries
//		}
//		return nil // campaigns again; an error would end Run
//	})
//
// A leader's context ends before the next leader is elected. A leader that ignores its context, or whose
// process is paused, may still work on. To be safe against that, present the lease's fencing token to the resource
// before you read any state from it, and with each write; see [github.com/redlatch/redlatch/core.Lease.Token].
//
// [Current] and [Watch] tell any process who the leader is.
package election
