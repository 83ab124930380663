// Package solo marks a call of Lock that must not share its acquisition with other goroutines.
//
// Leases that share an acquisition have consecutive fencing tokens, and the nodes store only the
// last. An election uses the token as the number of a term, so the leader and those who read the
// nodes have to see the same one.
package solo

import "context"

type key struct{}

// Request returns a child of ctx that carries the mark.
func Request(ctx context.Context) context.Context { return context.WithValue(ctx, key{}, true) }

// Requested reports whether ctx carries the mark.
func Requested(ctx context.Context) bool { return ctx.Value(key{}) != nil }
