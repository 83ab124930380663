//go:build unix

package main

import (
	"strings"
	"testing"
)

func TestOnceRunsTheJobOnOneMachine(t *testing.T) {
	sh := newShell(t, 3)
	var machines []*process
	for range 4 {
		machines = append(machines, sh.start(`redlatch run -q --once 1h job -- echo ran`))
	}

	winners := 0
	for _, machine := range machines {
		if r := machine.wait(); strings.Contains(r.stdout, "ran") {
			r.expect(0)
			winners++
		} else {
			r.expectSilence(75)
		}
	}
	if winners != 1 {
		t.Errorf("the job ran %d times", winners)
	}

	sh.run(`redlatch run --once 1h job -- echo ran`).expect(75, "minimum hold time").without("ran\n")
	sh.run(`redlatch run -q -E 0 --once 1h job -- echo ran`).expectSilence(0)
}

func TestOnceDoesNotWaitForTheWinner(t *testing.T) {
	sh := newShell(t, 1)
	sh.hold("--label winner --once 1h job")
	sh.run(`redlatch run --once 1h job -- echo ran`).expect(75, `held by "winner"`).without("ran\n")
}

func TestOnceWaitsForAHolderThatIsNoWinner(t *testing.T) {
	sh := newShell(t, 1)
	holder := sh.hold("--label operator job")
	machine := sh.start(`redlatch run --once 1h job -- echo ran`)
	machine.await(`waiting: `)
	holder.finish().expect(0)
	machine.wait().expect(0, "operator", "ran\n")
}

// -q and -E are for a run that another machine has, so they must not hide one that no machine has.
func TestOnceReportsARunThatItGivesUp(t *testing.T) {
	sh := newShell(t, 1)
	sh.hold("job")
	const once = `redlatch run -q -E 0 --once 1s job -- echo ran`
	sh.run(once).expect(69, "deadline exceeded").without("ran\n")

	hung := sh.withNodes(hungAddr(t)).withEnv("REDLATCH_TIMEOUT=100ms")
	hung.run(once).expect(69, "deadline exceeded").without("ran\n")
}

func TestOnceRejectsMistakes(t *testing.T) {
	sh := newShell(t, 1)
	for _, outOfRange := range []string{"0", "499ms", "8761h"} {
		sh.run(`redlatch run --once $1 job -- true`, outOfRange).expect(64, "--once", "between 500ms and")
	}
	for _, flag := range []string{"-n", "-w 5s", "--hold-at-least 1m", "--read", "--write", "-c 2"} {
		sh.run(`redlatch run --once 1m $1 job -- true`, flag).expect(64, "once")
	}
}
