// Package quorum decides what becomes of one acquisition of a lock on 1 to N nodes: which nodes count, until when it
// is held, what may still stand where, and what to send next. It sends nothing. It has no clock, mutex,
// goroutine or context: the caller tells it what has happened, and when.
//
//	         a majority, its token
//	         written, validity left
//	Trying --------------------------> Held
//	  |                                  |
//	  | End: refused, failed, too late,  | End: released, revoked; or lost: the
//	  | or the caller leaves             | deadline passes, the majority is gone
//	  v                                  v
//	Over: whatever may stand on a node is removed
//
// One [Record] for each node is changed by named events alone. [Record.Due] says what to send to a node, and
// when; [Hold.Check] says how the acquisition stands. docs/how-it-works.md tells the rules, and docs/safety.md why they are right.
package quorum
