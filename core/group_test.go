//go:build go1.25

package core_test

import (
	"testing"
	"time"

	"github.com/redlatch/redlatch/core"
	"github.com/redlatch/redlatch/internal/fake"
	"github.com/redlatch/redlatch/internal/want"
	"github.com/redlatch/redlatch/redlock"
)

func TestGroupEndsWithItsFirstLoss(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		node := fake.NewNode()
		client := fake.NewClient(t, nil, node)
		a := fake.Lock(t, redlock.NewMutex(client, "a"))
		b := fake.Lock(t, withTTL(t, redlock.NewMutex(client, "b"), time.Second))
		unlimited, _ := core.NewLease(t.Context(), core.LeaseConfig{})
		group := core.JoinLeases(t.Context(), a, b, unlimited)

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
		for _, script := range []string{"extend", "setttl", "release"} {
			node.On(script, fake.After(10*ms, fake.OK))
		}
		client := fake.NewClient(t, nil, node)
		a := fake.Lock(t, withTTL(t, redlock.NewMutex(client, "a"), time.Minute))
		b := fake.Lock(t, withTTL(t, redlock.NewMutex(client, "b"), time.Minute))
		group := core.JoinLeases(t.Context(), a, b, a)
		want.Equal(t, "Name", group.Name(), "a, b, a")

		want.NoError(t, group.Confirm(t.Context()))
		want.NoError(t, group.HoldAtLeast(t.Context(), time.Hour))
		want.NoError(t, group.Extend(t.Context(), time.Minute))
		want.NoError(t, group.Release(t.Context()))
		want.Equal(t, "extend", node.Millis("extend"), []int{0, 0, 10, 10})
		want.Equal(t, "setttl", node.Millis("setttl"), []int{20, 20})
		want.Equal(t, "release", node.Millis("release"), []int{30, 30})
	})
}

func TestGroupHasAMaximumHoldTime(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		member, _ := core.NewLease(t.Context(), core.LeaseConfig{})
		fake.Sleep(time.Second)
		group := core.JoinLeases(t.Context(), member)
		want.NoError(t, group.HoldAtMost(time.Minute))
		want.Equal(t, "end of the group", awaitEnd(t, group), time.Minute)
		want.ErrorIs(t, cause(member), core.ErrLost, core.ErrOverdue)
	})
}

func TestGroupReceivesTheReleaseRequestOfAMember(t *testing.T) {
	fake.Run(t, func(t *testing.T) {
		var request func()
		member, _ := core.NewLease(t.Context(), core.LeaseConfig{Listen: func(f func()) { request = f }})
		before := core.JoinLeases(t.Context(), member).ReleaseRequested()
		want.Equal(t, "requested", fake.IsClosed(before), false)

		request()
		after := core.JoinLeases(t.Context(), member).ReleaseRequested()
		want.Equal(t, "requested", fake.IsClosed(before) && fake.IsClosed(after), true)
	})
}
