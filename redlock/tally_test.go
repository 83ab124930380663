package redlock_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch/internal/testkit/fake"
	"github.com/redlatch/redlatch/internal/testkit/want"
)

// A voteTest gives the outcome of a round, and how long it takes, for the replies of the nodes; see votes.
type voteTest struct {
	votes, outcome string
	took           time.Duration
}

func TestVotesOnAnAcquisition(t *testing.T) {
	for _, tt := range []voteTest{
		{"y", "ok", 0},
		{"n", "busy", 0},
		{"f", "[0]", 0},
		{"yf", "[1]", 0},
		{"yy-", "ok", 0},
		{"ynY", "ok", 50 * ms},
		{"yfY", "ok", 50 * ms},
		{"nn-", "busy", 0},
		{"nfN", "busy", 50 * ms},
		{"yff", "[1 2]", 0},
		{"ff-", "[0 1]", 100 * ms},
		{"y--", "[1 2]", 3 * time.Second},
		{"fpf", "[0 1 2]", 0},
		{"pfp", "[0 2]", 0}, // waiting for node 1 would not help
		{"yyff", "[2 3]", 0},
		{"nn--", "busy", 0}, // half of the nodes are enough to rule out a majority
		{"yyy--", "ok", 0},
		{"nnnff", "busy", 0},
	} {
		fake.Subtest(t, tt.votes, func(t *testing.T) {
			m, _ := newMutex(t, "acquire", votes(tt.votes)...)
			_, err := m.TryLock(t.Context())
			want.Equal(t, "outcome", describe(err), tt.outcome)
			want.Equal(t, "time taken", fake.Now(), tt.took)
		})
	}
}

func TestVotesOnAnExtension(t *testing.T) {
	for _, tt := range []voteTest{
		{"yy-", "ok", 0},
		{"ynY", "ok", 50 * ms},
		{"nn-", "lost", 0},
		{"ynN", "lost", 50 * ms},
		{"yff", "[1 2]", 3 * time.Second}, // failures are retried for Timeout
		{"ynf", "[2]", 3 * time.Second},
		{"yn-", "[2]", 3 * time.Second}, // the lease depends on node 2, so it gets more than the grace
		{"yynn", "lost", 0},
	} {
		fake.Subtest(t, tt.votes, func(t *testing.T) {
			m, _ := newMutex(t, "extend", votes(tt.votes)...)
			want.Equal(t, "outcome", describe(fake.Lock(t, m).Confirm(t.Context())), tt.outcome)
			want.Equal(t, "time taken", fake.Now().Truncate(50*ms), tt.took)
		})
	}
}

func TestVotesOnARelease(t *testing.T) {
	for _, tt := range []voteTest{
		{"yy-", "ok", 0},
		{"ynf", "ok", 0},
		{"yn-", "ok", 100 * ms},
		{"ynN", "lost", 50 * ms},
		{"yff", "[1 2]", 0},
		{"yynn", "lost", 0},
	} {
		fake.Subtest(t, tt.votes, func(t *testing.T) {
			m, _ := newMutex(t, "release", votes(tt.votes)...)
			lease := fake.Lock(t, m)
			synctest.Sleep(0) // for the last node's grant
			want.Equal(t, "outcome", describe(lease.Release(t.Context())), tt.outcome)
			want.Equal(t, "time taken", fake.Now(), tt.took)
		})
	}
}

func TestNodeThatHasLongBeenSilentIsNotWaitedFor(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		m, nodes := newMutex(t, "acquire", votes("yy-")...)
		lease := fake.Lock(t, m)
		synctest.Sleep(time.Second)

		nodes[1].On("release", fake.Refuse)
		want.NoError(t, lease.Release(t.Context()))
		want.Equal(t, "time", fake.Now(), time.Second)
	})
}

func TestValidityCountsFromTheOldestVote(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		m, nodes := newMutex(t, "acquire", grant, fake.After(1500*ms, grant), fake.Loading)
		nodes[0].On("acquire", fake.Hang, grant) // the retransmission is answered first
		lease := fake.Lock(t, m)
		want.Equal(t, "deadline", lease.ValidUntil().Sub(fake.Start), validity)

		nodes[0].On("extend", fake.Loading, fake.OK)
		nodes[1].On("extend", fake.After(100*ms, fake.OK))
		nodes[2].On("extend", fake.Loading)
		synctest.Sleep(10 * time.Second)
		want.Equal(t, "deadline after an extension", lease.ValidUntil().Sub(fake.Start), 10*time.Second+validity)
	})
}
