#!/usr/bin/env bash
# Runs each random simulation (tests/sim) for a number of virtual hours, and prints what it did and found.
#
#   scripts/sim.sh [HOURS [SEED]]
#
# The defaults are 100 hours and a random first seed. A simulation uses one processor, so two processes share the
# hours. The second starts a million seeds later.
set -euo pipefail
hours=${1:-100}
seed=${2:-$((RANDOM * 32768 + RANDOM))}

cd "$(dirname "$0")/../tests/sim"
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
GOWORK=off go test -c -o "$tmp/sim" .

simulate() {
	"$tmp/sim" -test.run '^(TestSimulation|TestGracePeriodKeepsItsPromise)$' -hours $(((hours + 1) / 2)) -seed "$1"
}

simulate $((seed + 1000000)) >"$tmp/second" 2>&1 &
status=0
simulate "$seed" || status=1
wait $! || status=1
cat "$tmp/second"
exit $status
