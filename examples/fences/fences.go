// Package fences shows how a database rejects the write of a holder that has lost its lock without noticing, for
// example because its process was paused. No lock can prevent such a write, but the resource can.
//
// A holder presents its fencing token before it reads. The database stores the highest token that it has seen, and from
// then on rejects lower ones. [Deposit] shows the whole recipe, and [Transfer] applies it to two locks. The functions
// are meant to be copied and adapted.
//
// Never delete a stored token. A delayed write would find nothing to compare with, and bring the data back.
package fences

import (
	"errors"
	"fmt"
)

var (
	// ErrStaleToken means that a later holder of the lock has presented its token, so the request was rejected.
	ErrStaleToken = errors.New("stale fencing token")

	// ErrNoToken means that the token is not positive, which is a bug in the program. Nothing was changed.
	ErrNoToken = errors.New("no fencing token")
)

// checkToken rejects the 0 of a lease without a token. If every writer sent that, none would ever be stale.
func checkToken(token int64) error {
	if token <= 0 {
		return fmt.Errorf("%w: got %d; readers have none, and those of LockAll are in its Members", ErrNoToken, token)
	}
	return nil
}
