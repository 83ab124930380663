package engine_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/ids"
	"github.com/redlatch/redlatch/internal/testkit/fake"
	"github.com/redlatch/redlatch/internal/testkit/want"
	"github.com/redlatch/redlatch/redlock"
)

func TestGroupEndsWithItsFirstLoss(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		eng := fake.NewEngine(t, nil, node)
		a := fake.Lock(t, redlock.NewMutex(eng, "a"))
		b := fake.Lock(t, withTTL(redlock.NewMutex(eng, "b"), time.Second))
		group := core.JoinLeases(t.Context(), a, b)

		want.Equal(t, "deadline", validUntil(group), 988*ms)
		want.Equal(t, "end of the group", awaitEnd(t, group), 988*ms)
		want.NoError(t, cause(a))
		want.ErrorIs(t, group.Release(t.Context()), core.ErrExpired)
		want.ErrorIs(t, cause(a), core.ErrReleased)
	})
}

func TestGroupMethodsReachEachMemberOnceAndConcurrently(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		for _, script := range []string{"check", "extend", "setttl", "release"} {
			node.On(script, fake.After(10*ms, fake.OK))
		}
		eng := fake.NewEngine(t, nil, node)
		a := fake.Lock(t, withTTL(redlock.NewMutex(eng, "a"), time.Minute))
		b := fake.Lock(t, withTTL(redlock.NewMutex(eng, "b"), time.Minute))
		group := core.JoinLeases(t.Context(), a, b, a)
		want.Equal(t, "Name", group.Name(), "a, b, a")

		want.NoError(t, group.Confirm(t.Context()))
		want.NoError(t, group.HoldAtLeast(t.Context(), time.Hour))
		want.NoError(t, group.Extend(t.Context(), time.Minute))
		want.NoError(t, group.Release(t.Context()))
		want.Equal(t, "check", node.Millis("check"), []int{0, 0})
		want.Equal(t, "extend", node.Millis("extend"), []int{10, 10})
		want.Equal(t, "setttl", node.Millis("setttl"), []int{20, 20})
		want.Equal(t, "release", node.Millis("release"), []int{30, 30})
	})
}

func TestGroupHasAMaximumHoldTime(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		member := fake.Lock(t, newMutex(t, nil, fake.NewNode()))
		synctest.Sleep(time.Second)
		group := core.JoinLeases(t.Context(), member)
		want.NoError(t, group.HoldAtMost(time.Minute))
		want.Equal(t, "end of the group", awaitEnd(t, group), time.Minute)
		want.ErrorIs(t, cause(member), core.ErrLost, core.ErrOverdue)
	})
}

func TestGroupReceivesTheReleaseRequestOfAMember(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		member := fake.Lock(t, newMutex(t, nil, node))
		before := core.JoinLeases(t.Context(), member).ReleaseRequested()
		want.Equal(t, "requested", fake.IsClosed(before), false)

		node.Publish(ids.Request + " " + node.Last("acquire").ID())
		after := core.JoinLeases(t.Context(), member).ReleaseRequested()
		want.Equal(t, "requested", fake.IsClosed(before) && fake.IsClosed(after), true)
	})
}
