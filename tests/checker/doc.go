// Package checker verifies a history of lock acquisitions, as the clients saw them. It knows nothing about
// Redis or redlatch.
//
// Record each call as an [Acquisition], and pass them all to [Check] at the end.
//
// A client counts as holding a lock from the return of Lock until it calls Release, the lease's context ends,
// or the lease's deadline passes, whichever comes first. That is never longer than the client was entitled to
// the lock, so every overlap that the checker reports has really happened.
//
// The checker always verifies safety:
//
//   - An exclusive holder overlaps no other holder of the same lock.
//   - The permits that are held at one time stay within the limit, and have distinct slots.
//   - The fencing tokens of a lock are unique, and rise in the order of the grants; for permits, within each slot.
//
// With [Rules], it also verifies bounds on waiting, on the time that a lock stays free, and on overtaking.
//
// All times must come from one clock. Processes on the same machine can send each [Acquisition] as JSON to
// one process that calls [Check], provided that the wall clock is not stepped meanwhile.
package checker
