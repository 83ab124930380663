// Package fences shows how a database rejects the write of a holder that has lost its lock without noticing, for
// example because its process was paused. No lock can prevent such a write, but the resource can.
//
// A holder presents its fencing token before it reads. The database stores the highest token that it has seen, and from
// then on rejects lower ones. [Deposit] does that with package fence, and [Transfer] does it for two locks.
// [CheckOut] does it for a set of owned locks. [Refresh] has a last step that must finish even if the lock is lost.
// A [Run] has steps that any replica may execute, and a [Job] must be completed once for each period.
//
// [LoadRedis] and [SaveRedis] are a fence for data in Redis. They dictate how the data is stored, so they are meant to
// be copied and adapted.
//
// Never delete a stored token. A delayed write would find nothing to compare with, and bring the data back.
package fences
