package linear_test

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/redlatch/redlatch/conformance/redistest"
	"github.com/redlatch/redlatch/internal/script"
	"github.com/redlatch/redlatch/tests/testkit/clients"
)

func TestMain(m *testing.M) { os.Exit(clients.Main(m, 8)) }

const seed = 20 // of the clients' choices; the interleaving is the machine's

// judge lets porcupine judge a history. Too long a search is an answer of its own.
func judge(list []porcupine.Operation) (porcupine.CheckResult, porcupine.LinearizationInfo) {
	return porcupine.CheckOperationsVerbose(model, list, 20*time.Second)
}

// explained fails the test if the model does not explain a history, and shows how far it
// came.
func explained(t *testing.T, list []porcupine.Operation) {
	t.Helper()
	result, info := judge(list)
	if result == porcupine.Ok {
		return
	}
	t.Errorf("%v: no order of the %d calls found that explains their answers", result, len(list))
	var longest []porcupine.Operation
	for _, ops := range info.PartialLinearizationsOperations()[0] {
		if len(ops) > len(longest) {
			longest = ops
		}
	}
	show := func(ops []porcupine.Operation) {
		for _, op := range ops {
			t.Logf("  %v -> %v", op.Input, op.Output)
		}
	}
	t.Logf("%d have an order; the last of them:", len(longest))
	show(longest[max(0, len(longest)-8):])
	t.Log("the first of the others:")
	others := slices.DeleteFunc(slices.Clone(list), func(op porcupine.Operation) bool { return slices.Contains(longest, op) })
	slices.SortFunc(others, func(a, b porcupine.Operation) int { return cmp.Compare(a.Call, b.Call) })
	show(others[:min(8, len(others))])
}

// server returns the address of a server on which keys expire to the millisecond.
func server(t *testing.T) string {
	t.Helper()
	servers := redistest.Start(t, 1, nil)
	redistest.NeedReal(t, servers)
	return servers[0].Addr()
}

func TestLinearizable(t *testing.T) {
	addr := server(t)
	const each, clients, calls = 4, 5, 120
	lists := make(chan []porcupine.Operation, len(locks)*each)
	t.Run("locks", func(t *testing.T) {
		for lock := range locks {
			for i := range each {
				t.Run(fmt.Sprint(lock, i), func(t *testing.T) {
					t.Parallel()
					list := record(t, addr, lock, t.Name(), uint64(seed+i), clients, calls, i > 0, nil)
					lists <- list
					explained(t, list)
				})
			}
		}
	})
	close(lists)
	ended := map[string]int{}
	for list := range lists {
		for _, op := range list {
			if a := op.Output.(answer); a.unknown {
				ended["unknown"]++
			} else {
				ended[fmt.Sprint(op.Input.(call).verb, " ", a.status())]++
			}
		}
	}
	t.Logf("seed %d: %v", seed, ended)
	if want := []string{"acquire 0", "acquire 1", "extend 0", "extend 1", "release 0", "release 1", "unknown"}; !slices.Equal(slices.Sorted(maps.Keys(ended)), want) {
		t.Errorf("calls ended as %v, want each of %q", ended, want)
	}
}

// Scripts that break a rule must be found out.
func TestBrokenScript(t *testing.T) {
	addr := server(t)
	for _, b := range []struct {
		rule, lock string
		breakage
	}{
		{"one holder", "mutex", breakage{"return not holder\n", "return true\n"}},
		{"a hold is its owner's", "mutex", breakage{"(holder == who or holder == 'called ' .. who) and 1", "holder and 1"}},
		{"an extension prolongs", "mutex", breakage{"if ends or holder == who then outlive(K, d)", "if ends then outlive(K, d) elseif holder == who then return"}},
		{"no readers beside a writer", "rw", breakage{"return string.sub(soonest[1], 1, 1) == 'r'", "return true"}},
		{"no writer beside readers", "rw", breakage{"if not soonest[1] or kd == 'w' then return not soonest[1] end", "if not soonest[1] or kd == 'w' then return true end"}},
		{"a hold ends", "rw", breakage{"return ends <= ms and 0", "return ends == 0 and 0"}},
		{"as many as the limit", "semaphore", breakage{"call('ZCARD', K) < tonumber(kd)", "call('ZCARD', K) <= tonumber(kd)"}},
		{"a slot each", "semaphore", breakage{"local free = lowest()", "local free = 0"}},
		{"a permit ends", "semaphore", breakage{"call('ZRANGEBYSCORE', K, '-inf', text(ms))", "call('ZRANGEBYSCORE', K, '-inf', text(ms - 20))"}},
	} {
		t.Run(b.rule, func(t *testing.T) {
			t.Parallel()
			// The clients come across the rarest in one round of four.
			for round := range 100 {
				list := record(t, addr, b.lock, fmt.Sprint(t.Name(), round), uint64(seed+round), 3, 120, false, &b.breakage)
				if result, _ := judge(list); result == porcupine.Illegal {
					t.Logf("found in round %d", round)
					return
				}
			}
			t.Error("not found: the model explains what the broken script did")
		})
	}
}

// A good history of which one answer is changed must be found out. No hold comes near its end, so
// each answer is the only right one, however slow the machine is.
func TestCorruptHistory(t *testing.T) {
	c := &client{history: newHistory(t, "mutex", t.Name()), node: connect(t, server(t), nil)}
	for i := range 8 {
		for _, step := range [][2]string{{"acquire", "holder"}, {"acquire", "other"}, {"extend", "holder"}, {"release", "holder"}} {
			c.run(call{step[0], script.Mutex, fmt.Sprint(i, step[1]), time.Hour.Milliseconds(), time.Now().UnixMicro()}, 0)
		}
	}
	explained(t, c.list)
	const grant, refusal, extension, release = 20, 21, 22, 23 // of the sixth holder
	token := c.list[grant].Output.(answer).reply[2]
	for name, bad := range map[string]struct {
		i      int
		change func(a *answer)
	}{
		"a token twice":          {grant + 4, func(a *answer) { a.reply[2] = token }},
		"a refusal made a grant": {refusal, func(a *answer) { a.reply = [5]int64{1, a.time(), token + 1, -1} }},
		"an extension not made":  {extension, func(a *answer) { a.reply[0] = 0 }},
		"a release not made":     {release, func(a *answer) { a.reply[0] = 0 }},
	} {
		t.Run(name, func(t *testing.T) {
			list := slices.Clone(c.list)
			a := list[bad.i].Output.(answer)
			bad.change(&a)
			list[bad.i].Output = a
			if got, _ := judge(list); got != porcupine.Illegal {
				t.Errorf("got %v, want %v", got, porcupine.Illegal)
			}
		})
	}
}
