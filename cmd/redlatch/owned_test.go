//go:build unix

package main

import (
	"fmt"
	"testing"
	"time"
)

type ownedOutput struct {
	Name, Owner string
	Token       int64
	ValidUntil  time.Time `json:"valid_until"`
}

func TestOwnedLockSpansProcesses(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			sh := newShell(t, nodes).withEnv("REDLATCH_OWNER=build-1")
			var locked, renewed, next ownedOutput
			sh.run(`redlatch lock --json deploy --ttl 1h`).expect(0).decode(&locked)
			if locked.Name != "deploy" || locked.Owner != "build-1" || locked.Token == 0 {
				t.Errorf("lock printed %+v", locked)
			}

			sh.run(`redlatch lock deploy --ttl 1h --wait 1h`).expect(73, "same owner")
			sh.run(`redlatch run -n deploy -- true`).expect(75, "held as an owned lock")
			for _, command := range []string{"lock --ttl 1h", "renew --ttl 1h", "unlock"} {
				sh.run(`redlatch $1 deploy --owner build-2 --json`, command).expect(75, `"code":75,"owner":"build-1"`)
			}

			sh.run(`redlatch renew --json deploy --ttl 3h`).expect(0).decode(&renewed)
			if renewed.Token != locked.Token || renewed.ValidUntil.Sub(locked.ValidUntil) < time.Hour {
				t.Errorf("renew printed %+v after %+v", renewed, locked)
			}

			sh.run(`redlatch unlock deploy`).expect(0, `unlocked "deploy"`)
			sh.run(`redlatch lock --json deploy --owner build-2 --ttl 1h`).expect(0).decode(&next)
			if next.Token <= locked.Token {
				t.Errorf("the token %d followed %d", next.Token, locked.Token)
			}
		})
	}
}

func TestRenewAndUnlockFailOnFreeLock(t *testing.T) {
	sh := newShell(t, 1).withEnv("REDLATCH_OWNER=build-1")
	for _, command := range []string{"renew --ttl 1h", "unlock", "unlock --force"} {
		sh.run(`redlatch $1 deploy`, command).expect(1, "not locked")
	}
}

func TestLockWaitsForHolder(t *testing.T) {
	sh := newShell(t, 1)
	sh.run(`redlatch lock deploy --owner build-1 --ttl 1h`).expect(0)
	sh.run(`redlatch lock deploy --owner build-2 --ttl 1h --wait 200ms`).expect(75, `held by "build-1"`)

	waiter := sh.start(`redlatch lock deploy --owner build-2 --ttl 1h --wait 1h`)
	waiter.await(`waiting: owned lock "deploy": held by "build-1"`)
	sh.run(`redlatch renew deploy --owner build-1 --ttl 100ms`).expect(0) // and let it expire
	waiter.wait().expect(0, `locked "deploy" for "build-2"`)
}

func TestLockWaitsForNodes(t *testing.T) {
	sh := newShell(t, 1)
	network := startProxy(t, sh.nodes[0])
	network.Refuse()
	sh = sh.withNodes(network.Addr())
	sh.run(`redlatch lock deploy --owner build-1 --ttl 1h --timeout 1s`).expect(69)

	waiter := sh.start(`redlatch lock deploy --owner build-1 --ttl 1h --wait 1h`)
	waiter.await("waiting")
	network.Accept()
	waiter.wait().expect(0, "locked")
}

func TestRenewAndUnlockWaitOutAnOutage(t *testing.T) {
	sh := newShell(t, 1).withEnv("REDLATCH_OWNER=build-1")
	sh.run(`redlatch lock deploy --ttl 1h`).expect(0)
	network := startProxy(t, sh.nodes[0])
	remote := sh.withNodes(network.Addr()).withEnv("REDLATCH_TIMEOUT=500ms")

	network.Refuse()
	remote.run(`redlatch unlock deploy --force`).expect(69).without("waiting")

	for _, command := range []string{"renew --ttl 1h", "unlock"} {
		network.Refuse()
		waiter := remote.start(`redlatch $1 deploy`, command)
		waiter.await("waiting for the nodes")
		network.Accept()
		waiter.wait().expect(0)
	}
	sh.run(`redlatch show deploy`).expect(0, "is free")
}

func TestForcedUnlockSparesRunningProcesses(t *testing.T) {
	sh := newShell(t, 1).withEnv("REDLATCH_OWNER=operator")
	sh.run(`redlatch lock deploy --owner build-1 --ttl 1h`).expect(0)
	sh.run(`redlatch unlock deploy --force`).expect(0, `owned by "build-1"`)

	holder := sh.hold("-n deploy")
	sh.run(`redlatch unlock deploy --force`).expect(75, "use redlatch revoke")
	sh.run(`redlatch lock deploy --ttl 1h`).expect(75)
	holder.finish().expect(0)
}

func TestRevokedOwnerCannotRenew(t *testing.T) {
	sh := newShell(t, 1).withEnv("REDLATCH_OWNER=build-1")
	sh.run(`redlatch lock deploy --ttl 1h`).expect(0)
	sh.run(`redlatch ask deploy`).expect(1, "no process to ask")
	sh.run(`redlatch revoke deploy --holder build-1`).expect(0, `from owner "build-1"`)
	sh.run(`redlatch show deploy`).expect(0, `revoked from owner "build-1"`)
	sh.run(`redlatch renew deploy --ttl 1h`).expect(1)
	sh.run(`redlatch unlock deploy`).expect(0)
}

func TestDataIsPrintedOnlyOnRequest(t *testing.T) {
	const secret = "s3cret"
	sh := newShell(t, 1).withEnv("REDLATCH_OWNER=build-1")
	sh.run(`redlatch lock --json deploy --ttl 1h --data $1`, secret).expect(0).without(secret)
	sh.run(`redlatch show deploy`).expect(0, "6 bytes; use --data", "unless it is renewed")
	sh.run(`redlatch show --data deploy`).expect(0, "data "+secret)
	sh.run(`redlatch show --data --json deploy`).expect(0, `"data":"`+secret+`"`)

	for _, format := range []string{"--json=false", "--json"} {
		for _, command := range []string{"ls", "show deploy", "renew deploy --ttl 1h", "lock deploy --ttl 1h"} {
			r := sh.run(`redlatch $1 $2`, command, format).without(secret)
			r.expect(r.code, "build-1")
		}
		watch := sh.start(`redlatch watch deploy $1`, format)
		watch.await("build-1")
		watch.stop()
		watch.wait().without(secret)
	}
	sh.run(`redlatch unlock --force --json deploy`).expect(0).without(secret)
}
