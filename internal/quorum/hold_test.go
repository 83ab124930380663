package quorum_test

import (
	"reflect"
	"testing"

	"github.com/redlatch/redlatch/internal/quorum"
)

// at returns the moment of so many ms on both clocks.
func at(t quorum.Time) quorum.Moment { return quorum.Moment{Mono: t * ms, Wall: t * ms} }

// waiter returns an acquisition on three nodes, which begins at 1000 ms and sleeps for so long after a refusal.
func waiter(sleep quorum.Time) *quorum.Hold { return waiterOn(3, sleep) }

func waiterOn(nodes int, sleep quorum.Time) *quorum.Hold {
	return quorum.New(&quorum.Rules{
		Nodes: nodes, Expiry: 10_000 * ms, Drift: ms, Least: 9000 * ms, Cadence: 3000 * ms, Window: 1000 * ms, Moment: always(ms), Soon: always(100 * ms),
		Sleep: func(int) quorum.Time { return sleep }, Around: func(d quorum.Time) quorum.Time { return d },
	}, true, at(1000))
}

func always(d quorum.Time) func() quorum.Time { return func() quorum.Time { return d } }

// A majority is lost again before the lock is held. Others may have had the lock when the next one comes about: it has a
// token above all that its nodes have given.
func TestTokenOfALostMajority(t *testing.T) {
	h := waiter(1)
	for i := range 3 {
		h.On[i].Sent(quorum.Acquire, at(1000))
	}
	h.On[2].Refused(at(1001), 0, 0, -1)
	h.On[0].Granted(at(1000), at(1001), 100)
	h.On[1].Granted(at(1000), at(1001), 90)
	h.Check(at(1001))
	if verb, _ := h.On[1].Due(); verb != quorum.Extend || h.Token != 100 {
		t.Fatalf("the token is %d, and node 1 is to be sent %v; want 100, which is written there", h.Token, verb)
	}
	h.On[1].Sent(quorum.Extend, at(1001))
	h.On[1].Denied(at(1001), at(1002), 0, false)
	h.Check(at(1002))
	for i, token := range map[int]int64{1: 501, 2: 500} {
		h.On[i].Sent(quorum.Acquire, at(1002))
		h.On[i].Granted(at(1002), at(1003), token)
	}
	h.Check(at(1003))
	if h.Token != 501 {
		t.Errorf("the token is %d, want 501, the highest that a node has given", h.Token)
	}
}

// A waiter gets the nodes one after the other, and their tokens differ. It writes the highest one back at once, though it
// would have slept on without the grants.
func TestTokenIsWrittenAtOnce(t *testing.T) {
	h := waiter(800 * ms)
	for i := range 3 {
		h.On[i].Sent(quorum.Acquire, at(1000))
		h.On[i].Refused(at(1001), 0, 0, -1)
	}
	for i, token := range []int64{100, 90} { // a poll meets a hold that has just ended
		h.On[i].Sent(quorum.Acquire, at(1100))
		h.On[i].Granted(at(1100), at(1101), token)
	}
	h.Check(at(1101))
	if verb, due := h.On[1].Due(); verb != quorum.Extend || due > 1101*ms {
		t.Errorf("node 1 is to be sent %v at %d ms, want the token at 1101 ms", verb, due/ms)
	}
}

// Two of three nodes have granted, and another attempt has the third for a moment. It is asked again soon, and counts at once: so
// one of the others may lose the hold.
func TestNodeThatFollowsCountsSoon(t *testing.T) {
	h := waiter(1)
	for i := range 3 {
		h.On[i].Sent(quorum.Acquire, at(1000))
	}
	h.On[0].Granted(at(1000), at(1001), 100)
	h.On[1].Granted(at(1000), at(1001), 100)
	h.On[2].Refused(at(1001), 0, 0, 20)
	h.Check(at(1001))
	for _, now := range []quorum.Time{1002, 1020} {
		h.Called(at(now))
		if verb, due := h.On[2].Due(); h.Phase != quorum.Held || verb != quorum.Acquire || due > now*ms {
			t.Fatalf("node 2 is to be sent %v at %d ms, want to be asked for the hold at %d ms", verb, due/ms, now)
		}
		h.On[2].Sent(quorum.Acquire, at(now))
		if now == 1002 {
			h.On[2].Refused(at(now+1), 0, 0, 20)
		} else {
			h.On[2].Granted(at(now), at(now+1), 105)
		}
	}
	h.On[0].Sent(quorum.Extend, at(4021))
	h.On[0].Denied(at(4021), at(4022), 4022_000, false)
	if h.Phase != quorum.Held {
		t.Error("the lease is lost, though nodes 1 and 2 have the hold")
	}
}

// A waiter gets the same two of four nodes again and again, and the others do not answer any more. Nobody can hold the lock with these
// others, so the waiter goes on to ask the two.
func TestNodesAreLeftAloneForAHolderOnly(t *testing.T) {
	h, now := waiterOn(4, 800*ms), quorum.Time(1000)
	for round := range 4 {
		for i := range 4 {
			if verb, due := h.On[i].Due(); verb != quorum.Acquire || due > (now+5)*ms {
				t.Fatalf("node %d is to be sent %v at %d ms, want to be asked at about %d ms", i, verb, due/ms, now)
			}
			h.On[i].Sent(quorum.Acquire, at(now))
		}
		h.On[0].Granted(at(now), at(now+1), 100)
		h.On[1].Granted(at(now), at(now+1), 100)
		for i := 2; i < 4; i++ {
			if round == 0 {
				h.On[i].Refused(at(now+1), 0, 0, -1)
			} else {
				h.On[i].Failed(at(now+1), true, false)
			}
		}
		for h.Phase == quorum.Trying {
			now++
			h.Check(at(now))
		}
		if h.Reason != quorum.Yields {
			t.Fatalf("it has ended for the reason %v, want it to yield", h.Reason)
		}
		h = h.Successor(at(now))
		h.Called(at(now))
	}
}

// A waiter is given one of three nodes again and again, and stands behind others on the rest. If these name different holders, the
// lines disagree, and it goes to their end. If they name the same, its own node only lacks the hold.
func TestWhoGoesToTheEnd(t *testing.T) {
	for holders, want := range map[[2]int64]bool{{7, 8}: true, {0, 0}: true, {7, 7}: false} {
		h, now, went := waiter(800*ms), quorum.Time(1000), false
		for range 8 {
			for i := range 3 {
				h.On[i].Sent(quorum.Acquire, at(now))
			}
			h.On[0].Granted(at(now), at(now+1), 100)
			h.On[1].Refused(at(now+1), 1, holders[0], -1)
			h.On[2].Refused(at(now+1), 1, holders[1], -1)
			for h.Phase == quorum.Trying {
				now++
				h.Check(at(now))
			}
			went, h = went || h.ToTheEnd, h.Successor(at(now))
		}
		if went != want {
			t.Errorf("holders %v: it has gone to the end: %v, want %v", holders, went, want)
		}
	}
}

// A waiter has one of three nodes, for which others may wait. It asks the other two on, though it would sleep if it had none.
func TestWaiterWithANodeAsksOn(t *testing.T) {
	h := waiter(800 * ms)
	for i := range 3 {
		h.On[i].Sent(quorum.Acquire, at(1000))
	}
	h.On[0].Granted(at(1000), at(1001), 100)
	h.On[1].Refused(at(1001), 0, 0, -1)
	h.On[2].Refused(at(1001), 0, 0, -1)
	for _, asked := range []quorum.Time{1002, 1003} {
		h.Check(at(asked - 1))
		if verb, due := h.On[1].Due(); h.Phase != quorum.Trying || verb != quorum.Acquire || due > asked*ms {
			t.Fatalf("node 1 gets %v at %d ms, want %v at %d ms", verb, due/ms, quorum.Acquire, asked)
		}
		h.On[1].Sent(quorum.Acquire, at(asked))
		h.On[1].Refused(at(asked), 0, 0, -1)
	}
}

// The way to the nodes is long, and that is not known yet. A waiter does not give back the first node before the others can
// have answered.
func TestFirstAnswersComeOneAfterAnother(t *testing.T) {
	h := waiter(1)
	for i := range 3 {
		h.On[i].Sent(quorum.Acquire, at(1000))
	}
	h.On[0].Granted(at(1000), at(1200), 100)
	for i := range quorum.Time(20) {
		h.Check(at(1200 + i))
	}
	h.On[1].Granted(at(1000), at(1220), 100)
	if h.Check(at(1220)); h.Phase != quorum.Held {
		t.Errorf("the lock is not held 20 ms after the first answer, which took 200 ms")
	}
}

// Three callers want to know at once whether the lease is held, while two calls are under way that began before: the third call
// follows as soon as one of them has been answered.
func TestConfirmWhileOthersDo(t *testing.T) {
	h := waiterOn(1, 1)
	h.On[0].Sent(quorum.Acquire, at(1000))
	h.On[0].Granted(at(1000), at(1001), 100)
	h.Check(at(1001))
	for _, now := range []quorum.Time{1002, 1003} {
		h.Hurry(at(now))
		h.On[0].Sent(quorum.Extend, at(now))
	}
	h.Hurry(at(1004))
	if verb, _ := h.On[0].Due(); verb != quorum.Nothing {
		t.Fatalf("a third call at a time is due: %v", verb)
	}
	h.On[0].Extended(at(1002), at(1005), 1005_000)
	if verb, due := h.On[0].Due(); verb != quorum.Extend || due > 1005*ms {
		t.Errorf("%v is due at %d ms, want an extension at 1005 ms", verb, due/ms)
	}
}

// A ticket is called at the instant of the question that this leads to, as in a test whose time stands still. The refusal
// is the answer to it: the waiter sleeps, and asks again at once only if it is called once more.
func TestCalledAtTheInstantOfTheQuestion(t *testing.T) {
	h := waiterOn(1, 800*ms)
	h.Called(at(1000))
	h.On[0].Sent(quorum.Acquire, at(1000))
	h.On[0].Refused(at(1000), 0, 0, -1)
	if _, due := h.On[0].Due(); due != 1800*ms {
		t.Errorf("the node is asked again at %d ms, want 1800", due/ms)
	}
	h.On[0].Sent(quorum.Acquire, at(1800))
	h.Called(at(1800))
	h.On[0].Refused(at(1801), 0, 0, -1)
	if _, due := h.On[0].Due(); due != 1801*ms {
		t.Errorf("called meanwhile, the node is asked again at %d ms, want 1801", due/ms)
	}
}

// granted returns an acquisition that nodes 0 and 1 have granted by then, to calls that began at 1000 ms. That to node 2 is under way.
func granted(now quorum.Time) *quorum.Hold {
	h := waiter(1)
	for i := range 3 {
		h.On[i].Sent(quorum.Acquire, at(1000))
	}
	for i := range 2 {
		h.On[i].Granted(at(1000), at(now), 100)
	}
	h.Check(at(now))
	return h
}

// extended lets nodes extend a hold.
func extended(h *quorum.Hold, t0, now quorum.Time, nodes ...int) {
	for _, i := range nodes {
		h.On[i].Sent(quorum.Extend, at(t0))
		h.On[i].Extended(at(t0), at(now), int64(now*ms/us))
	}
}

// denied lets a node say that it does not have the hold.
func denied(h *quorum.Hold, t0, now quorum.Time, node int) {
	h.On[node].Sent(quorum.Extend, at(t0))
	h.On[node].Denied(at(t0), at(now), int64(now*ms/us), false)
}

// The time of a hold counts from before the calls, less the drift, and MinValidity must be left of it. An answer that comes after
// the deadline does not move it.
func TestDeadline(t *testing.T) {
	for _, answered := range []quorum.Time{1999, 2000} {
		h := granted(answered)
		if held := h.Phase == quorum.Held; held != (answered == 1999) || held && h.Until != at(10_999) {
			t.Errorf("granted at %d ms: held is %v, until %d ms", answered, held, h.Until.Mono/ms)
		}
	}
	h := granted(1001)
	extended(h, 4000, 4500, 0, 1)
	if h.Until != at(13_999) {
		t.Errorf("the deadline is %d ms, want 13999", h.Until.Mono/ms)
	}
	if extended(h, 7000, 7001, 0); h.Until != at(13_999) {
		t.Errorf("one of three nodes has moved the deadline to %d ms", h.Until.Mono/ms)
	}
	extended(h, 9000, 14_000, 0, 1)
	if h.Phase != quorum.Over || h.Reason != quorum.Deadline {
		t.Errorf("the deadline was passed over: the phase is %v, the reason %v", h.Phase, h.Reason)
	}
}

// A node has lost the hold, and gets it back. Then another one loses it. The first one counts only if a majority of the others has
// extended in calls that began after no repair could arrive there any more.
func TestHoldThatWasPutBack(t *testing.T) {
	for _, tt := range []struct {
		name       string
		seen       quorum.Time // when the node is found to have the hold
		begun      quorum.Time // when the others' extensions began
		wantedHeld bool
	}{
		{"the others extended after that", 7000, 7002, true},
		{"the others extended before", 7000, 6999, false},
		{"a repair may yet arrive", 4100, 7002, false},
	} {
		h := granted(1001)
		h.On[2].Granted(at(1000), at(1002), 100)
		extended(h, 4000, 4001, 1, 2)
		denied(h, 4000, 4001, 0)
		if verb, _ := h.On[0].Due(); verb != quorum.Repair {
			t.Fatalf("%s: node 0 is to be sent %v, want a repair", tt.name, verb)
		}
		h.On[0].Sent(quorum.Repair, at(4001))
		h.On[0].PutBack(at(4002), true, false, 4_002_000)
		extended(h, tt.seen-1, tt.seen, 0)
		extended(h, tt.begun, 7003, 1, 2)
		denied(h, 7004, 7005, 1)
		if held := h.Phase == quorum.Held; held != tt.wantedHeld {
			t.Errorf("%s: held is %v, want %v", tt.name, held, tt.wantedHeld)
		}
	}
}

// The grant of a third node comes when somebody else may have had the lock there. It does not count.
func TestLateGrantDoesNotCount(t *testing.T) {
	h := granted(1001)
	h.On[2].Granted(at(1000), at(2900), 100)
	denied(h, 2900, 2901, 1)
	if h.Phase != quorum.Over || h.Reason != quorum.Majority {
		t.Errorf("the phase is %v, the reason %v, want that the majority is lost", h.Phase, h.Reason)
	}
}

// A node that has said since then that it does not have the hold does not count for an earlier grant.
func TestGrantBeforeADenialDoesNotCount(t *testing.T) {
	h := granted(1001)
	denied(h, 1100, 1101, 2)
	h.On[2].Granted(at(1000), at(1102), 100)
	denied(h, 1200, 1201, 1)
	if h.Phase != quorum.Over || h.Reason != quorum.Majority {
		t.Errorf("the phase is %v, the reason %v, want that the majority is lost", h.Phase, h.Reason)
	}
}

// A call ends because the node is silent. An answer that comes right after that does not change why.
func TestLateAnswerChangesNoVerdict(t *testing.T) {
	h := waiterOn(1, 1)
	h.On[0].Sent(quorum.Acquire, at(1000))
	h.Check(at(2001))
	h.On[0].Refused(at(2002), 0, 0, 100)
	if vote := h.On[0].Vote(); h.Reason != quorum.Outage || vote != quorum.Silent {
		t.Errorf("the hold ended for reason %d, and the node's vote is %d; want an outage, and silence", h.Reason, vote)
	}
}

// A waiter stands in line, and its next question is not sent, since too many calls are under way. When it leaves, its ticket is
// removed all the same.
func TestTicketIsRemovedAfterAQuestionThatWasNotSent(t *testing.T) {
	h := waiterOn(1, 1)
	h.On[0].Sent(quorum.Acquire, at(1000))
	h.On[0].Refused(at(1001), 0, 0, 100)
	h.On[0].Sent(quorum.Acquire, at(1101))
	h.On[0].Failed(at(1101), false, false)
	h.End(quorum.Left, at(1102))
	if verb, _ := h.On[0].Due(); verb != quorum.Release {
		t.Errorf("node 0 is to be sent %v, want a release", verb)
	}
}

// Two clients try at the same moment and have a node each, the third node is silent. The one with the higher number stands in line for
// the other's node, and its ticket goes when it gives up. The other one leaves nothing there.
func TestFirstOfSeveralTriesStandsInLine(t *testing.T) {
	for other, want := range map[int64]quorum.Verb{3: quorum.Release, 7: quorum.Nothing} {
		h := waiter(1)
		h.Waits, h.Self = false, 5
		for i := range 3 {
			h.On[i].Sent(quorum.Acquire, at(1000))
		}
		h.On[0].Granted(at(1000), at(1001), 100)
		h.On[1].Refused(at(1001), -1, other, 5000*ms)
		h.Check(at(1001))
		if first := h.GoesFirst(); first != (other < h.Self) {
			t.Errorf("beside number %d, number 5 goes first: %v", other, first)
		}
		h.On[1].Sent(quorum.Acquire, at(1002))
		h.On[1].Refused(at(1003), -1, other, 5000*ms)
		h.End(quorum.Left, at(1004))
		if verb, _ := h.On[1].Due(); verb != want {
			t.Errorf("beside number %d, node 1 is to be sent %v at the end, want %v", other, verb, want)
		}
	}
}

// The quick way to a hold on one node comes to the same as the general one.
func TestTaken(t *testing.T) {
	h := quorum.New(waiterOn(1, 1).Rules, false, at(1000))
	h.On[0].Sent(quorum.Acquire, at(1000))
	h.On[0].Granted(at(1000), at(1007), 5)
	h.Check(at(1007))
	taken, next := quorum.Taken(h.Rules, at(1000), at(1007), 5)
	if _, due := h.On[0].Due(); !reflect.DeepEqual(taken, h) || next != due {
		t.Errorf("got %+v, extended at %d, want %+v at %d", taken, next, h, due)
	}
}

// A grant was read too late, as by a process that was stopped, and somebody else may have had the lock meanwhile. The node is asked
// again, and its new token counts.
func TestTokenOfALateGrant(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		h := waiterOn(nodes, 1)
		for _, round := range []struct{ asked, read, token quorum.Time }{{1000, 12_000, 5}, {12_000, 12_001, 9}} {
			for i := range nodes {
				h.On[i].Sent(quorum.Acquire, at(round.asked))
			}
			for i := range nodes {
				h.On[i].Granted(at(round.asked), at(round.read), round.token)
			}
			h.Check(at(round.read))
		}
		if h.Phase != quorum.Held || h.Token != 9 {
			t.Errorf("%d nodes: got phase %d and token %d, want it held with 9", nodes, h.Phase, h.Token)
		}
	}
}

// A grant by message counts from before the first question, if that leaves enough validity and no answer is still to come.
func TestGiven(t *testing.T) {
	for _, tt := range []struct {
		name        string
		told        quorum.Time
		asks, taken bool
	}{
		{"in time", 1999, false, true},
		{"too late", 2000, false, false},
		{"beside a question", 1500, true, false},
	} {
		h := waiterOn(1, 1)
		for _, asked := range []quorum.Time{1000, 1200} {
			h.On[0].Sent(quorum.Acquire, at(asked))
			h.On[0].Refused(at(asked+1), 0, 0, -1)
		}
		if tt.asks {
			h.On[0].Sent(quorum.Acquire, at(1400))
		}
		taken := h.On[0].Given(at(tt.told), 7)
		h.Check(at(tt.told))
		if held := h.Phase == quorum.Held; taken != tt.taken || held != taken || held && (h.Until != at(10_999) || h.Token != 7) {
			t.Errorf("%s: taken is %v, held %v, until %d ms with the token %d", tt.name, taken, held, h.Until.Mono/ms, h.Token)
		}
	}
}

// Plain commands are in vain on one node before a majority has granted. Their id may stand there ahead of waiters, so it is given back.
func TestVainEndsTheAttempt(t *testing.T) {
	h := quorum.New(waiter(1).Rules, false, at(1000))
	for i := range 3 {
		h.On[i].Sent(quorum.Acquire, at(1000))
	}
	h.On[0].Granted(at(1000), at(1001), 100)
	h.On[1].Vain(at(1001))
	h.On[2].Granted(at(1000), at(1002), 100)
	h.Check(at(1002))
	for i := range 3 {
		if verb, due := h.On[i].Due(); h.Reason != quorum.Vain || verb != quorum.Release || due > 1002*ms {
			t.Errorf("node %d is to be sent %v at %d ms, and the reason is %v; want a release now", i, verb, due/ms, h.Reason)
		}
	}
}
