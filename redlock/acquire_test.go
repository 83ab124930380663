package redlock_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/redlatch/redlatch/internal/testkit/fake"
	"github.com/redlatch/redlatch/internal/testkit/want"
)

func TestUnanimousTokenNeedsNoSecondRound(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		m, nodes := newMutex(t, "acquire", fake.Refuse, fake.After(ms, fake.Grant(7)), fake.After(ms, fake.Grant(7)))
		want.Equal(t, "token", fake.Lock(t, m).Token(), 7)
		want.Equal(t, "calls of extend", nodes[1].Count("extend"), 0)
	})
}

func TestHighestTokenIsStoredOnAMajorityFirst(t *testing.T) {
	for _, tokens := range [][2]int{{7, 9}, {9, 7}} {
		fake.Run(t, func(t *testing.T) {
			m, nodes := newMutex(t, "acquire", fake.Grant(tokens[0]), fake.After(ms, fake.Grant(tokens[1])), fake.Hang)
			nodes[1].On("extend", fake.After(20*ms, fake.OK))
			nodes[2].On("extend", fake.Refuse)

			lease := fake.Lock(t, m)
			want.Equal(t, "token", lease.Token(), 9)
			want.Equal(t, "time taken", fake.Now(), 21*ms)
			want.Equal(t, "arguments", nodes[0].Last("extend").Args[1:], []string{"30000", "35000", "9"})
			want.Equal(t, "deadline", lease.ValidUntil().Sub(fake.Start), validity)
		})
	}
}

func TestLockIsReleasedIfItsTokenCannotBeStored(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		m, nodes := newMutex(t, "acquire", fake.Grant(7), fake.Grant(9))
		nodes[0].On("extend", fake.Loading)

		_, err := m.TryLock(t.Context())
		want.Equal(t, "outcome", describe(err), "[0]")
		synctest.Sleep(0)
		want.Equal(t, "releases", nodes[0].Count("release")+nodes[1].Count("release"), 2)
	})
}

func TestSplitVoteIsRetriedUnderNewIDs(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		m, nodes := newMutex(t, "acquire", grant, fake.After(10*ms, fake.Refuse), fake.Loading)
		_, err := m.TryLock(t.Context())
		want.Equal(t, "outcome", describe(err), "busy")
		want.Equal(t, "attempts", nodes[0].Millis("acquire"), []int{0, 30, 80, 170})

		synctest.Sleep(0)
		want.Equal(t, "releases", nodes[0].Millis("release"), []int{10, 40, 90, 180})
		if attempts := nodes[0].Calls("acquire"); attempts[0].ID() == attempts[1].ID() {
			t.Error("an ID was used after its release")
		}
	})
}

func TestSplitVoteRetriesEndWithTheContext(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		m, _ := newMutex(t, "acquire", votes("yNN")...)
		_, err := m.TryLock(fake.Timeout(t, 60*ms))
		want.ErrorIs(t, err, context.DeadlineExceeded)
		want.Equal(t, "time taken", fake.Now(), 60*ms)
	})
}
