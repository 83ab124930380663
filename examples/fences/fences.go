// Package fences shows how a database rejects the write of a holder that has lost its lock without noticing, for
// example because its process was paused. No lock can prevent such a write, but the resource can.
//
// Each function takes the fencing token of the writer's lease, stores the highest token that it has seen, and
// checks whether its statement took effect. They are meant to be copied and adapted.
//
// Never delete a stored token. A delayed write would find nothing to compare with, and bring the data back.
package fences

import "errors"

// ErrStaleToken means that a later holder of the lock has already written, so nothing was changed.
var ErrStaleToken = errors.New("stale fencing token")
