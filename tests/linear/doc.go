// Package linear checks that the Lua scripts, on a real server, behave like a simple sequential model of a
// lock.
//
// Several providers use one lock at random, with TTLs so short that holders and turns often expire. Their
// connection to the server loses requests and replies, and delivers some calls twice or late. Every call
// that reaches the server is recorded, and Porcupine searches for an order of the calls in which the model
// gives the same replies.
//
// The model knows only that a script ran at some instant between its call and its return. A holder whose
// TTL may have ended during a call therefore splits the state in two. A slow machine makes the check less
// strict, but cannot make it fail.
//
// Queue entries never expire during a run, so the model leaves that out.
package linear
