package engine

import (
	"slices"
	"time"

	"github.com/redlatch/redlatch/internal/tuning"
)

// A process has at most tuning.MaxWaitersPerLock delegates for its readers, and a new delegate joins the nodes' queues
// at the back. That alone would let only so many readers in between two writers. Until it expires, a readers' turn
// admits those that were waiting when it began, and no later ones, as in a phase-fair lock (Brandenburg and Anderson,
// 2009). It goes like this:
//
//  1. A delegate that has waited in the nodes' queues gets the lock while some readers have no delegate. That begins
//     the turn, for the callers (turnEnds) and the delegates (inTurn) that the local queue has at that moment.
//  2. Each grant makes room for a delegate. If the next reader without one has the turn, rebalanceLocked starts it
//     with turnTicket, ahead of every waiting writer. Each grant also moves a few of the older delegates to the front.
//  3. The turn is over when all of its callers have left the queue, or when it expires. None of its delegates begins
//     another, so later readers wait for the writer.

// turnTicket puts a reader ahead of every waiting writer. It is the lowest ticket that the nodes issue. A writer may
// have it too, but equal tickets are ordered by ID, and "read:" precedes "write:". The repair of a held lock still goes
// first, because it presents a negative ticket.
const turnTicket = 1

// advanceReadersTurnLocked begins or continues a turn, now that d has acquired the lock for the reader c. Both must
// have been removed from the queue.
func (d *delegate) advanceReadersTurnLocked(c *caller) {
	q := d.queue

	// Only a reader that has waited its way to the front begins a turn, or a stream of readers would starve writers.
	hasBacklog := q.callers.Len() > len(q.delegates)
	hasEarnedTurn := d.wasQueuedLocked() && !d.ticket.inTurn
	if hasBacklog && hasEarnedTurn {
		q.beginReadersTurnLocked()
	}
	if c.hasTurnLocked() {
		q.moveStragglersLocked(c.frontTicketLocked())
	}
}

// beginReadersTurnLocked gives the turn to the readers that are waiting now.
func (q *localQueue) beginReadersTurnLocked() {
	ends := time.Now().Add(q.resource.engine.queueEntryTTL()) // like any other ticket, a turn expires
	for e := q.callers.Front(); e != nil; e = e.Next() {
		e.Value.(*caller).turnEnds = ends
	}
	for _, d := range q.delegates {
		d.ticket.inTurn = true
	}
}

// moveStragglersLocked replaces a few of the delegates that were queued before the readers' turn began, and are not
// claiming the lock, by delegates with the given ticket. They may be behind the next writer, which would then wait
// while all the readers pass through the few other delegates. tuning.StragglersPerGrant says why not all move at once.
func (q *localQueue) moveStragglersLocked(front queueTicket) {
	isStraggler := func(d *delegate) bool {
		isIdle := d.attemptStart.IsZero()
		return isIdle && d.ticket.inTurn && d.ticket.number > turnTicket
	}
	for range tuning.StragglersPerGrant {
		if i := slices.IndexFunc(q.delegates, isStraggler); i >= 0 {
			d := q.delegates[i]
			d.cancel()
			q.removeDelegateLocked(d)
			q.startDelegateLocked(d.group, front)
		}
	}
}

// hasTurnLocked reports whether the caller is a reader whose turn has begun, and has not expired.
func (c *queuedCaller) hasTurnLocked() bool {
	return !c.turnEnds.IsZero() && time.Now().Before(c.turnEnds)
}

// frontTicketLocked returns the ticket for a delegate that is started during the caller's turn.
func (c *queuedCaller) frontTicketLocked() queueTicket {
	return queueTicket{number: turnTicket, expires: c.turnEnds, inTurn: true}
}

// followsInTurnLocked reports whether d and an older delegate have both been sent to the front for a readers' turn.
// They will get the lock together, so only the oldest has to poll.
func (d *delegate) followsInTurnLocked() bool {
	isAtFront := func(other *delegate) bool { return other.ticket.inTurn && other.ticket.number == turnTicket }
	oldest := slices.IndexFunc(d.queue.delegates, isAtFront)
	return isAtFront(d) && oldest < slices.Index(d.queue.delegates, d)
}
