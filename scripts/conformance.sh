#!/usr/bin/env bash
# Runs the conformance suite on each adapter, or on those named, and ends with a table of the results.
#
#   REDLATCH_IMAGE=valkey/valkey:8.1 scripts/conformance.sh redigo
source "$(dirname "$0")/lib.sh"

adapters=${*:-$(ls adapters)}
for adapter in $adapters; do
	[ -f "adapters/$adapter/go.mod" ] || fail "there is no adapter \"$adapter\"; choose from:" $(ls adapters)
done

unset REDLATCH_ADDRS # the table names the servers, so start our own
choose_servers
[ "$REDLATCH_SERVERS" != miniredis ] || fail "the suite needs a real server; start Docker or install redis-server"

logs=$(mktemp -d)
trap 'rm -rf "$logs"' EXIT

row() {
	printf '%-9s %7s %7s %8s  %-7s %s\n' "$@"
}

# run_suite ADAPTER tests an adapter, and adds its row to the table.
run_suite() {
	local log=$logs/$1 result=ok counts passed failed skipped servers
	with_servers go test -C "adapters/$1" -run '^TestConformance$' 2>&1 | tee "$log" || result=FAIL

	# There are no numbers if the suite did not get to its summary.
	counts=$(sed -En 's/.*: ([0-9]+) passed, ([0-9]+) failed, ([0-9]+) skipped$/\1 \2 \3/p' "$log")
	read -r passed failed skipped <<<"$counts"
	[ "${passed:-0}" != 0 ] || result=FAIL

	servers=$(sed -n 's/^redistest: started //p' "$log")
	row "$1" "${passed:-?}" "${failed:-?}" "${skipped:-?}" "$result" "${servers:-none}" >>"$logs/table"
}

for adapter in $adapters; do
	echo "==> $adapter"
	run_suite "$adapter"
done

echo
row Adapter Passed Failed Skipped Result Servers
cat "$logs/table"
! grep -qw FAIL "$logs/table"
