#!/usr/bin/env bash
# Runs the conformance suite on each adapter, or on one, and ends with a table of the results.
#
#   REDLATCH_IMAGE=valkey/valkey:8.1 scripts/conformance.sh redigo
source "$(dirname "$0")/lib.sh"

all=$(cd adapters && echo *)
adapters=${1:-$all}
[[ " $all " == *" $adapters "* ]] || fail "there is no adapter \"$adapters\"; choose one of: $all"

choose_servers
[ "$REDLATCH_SERVERS" != miniredis ] || fail "the suite needs a real server; start Docker or install redis-server"

logs=$(mktemp -d)
trap 'rm -rf "$logs"' EXIT

row() {
	printf '%-9s %7s %7s %8s  %-7s %s\n' "$@"
}

# report ADAPTER RESULT prints the row for an adapter. It has no numbers if the suite did not get to its summary.
report() {
	local counts servers passed failed skipped
	counts=$(sed -En 's/.*: ([0-9]+) passed, ([0-9]+) failed, ([0-9]+) skipped$/\1 \2 \3/p' "$logs/$1")
	servers=$(sed -n 's/^redistest: started //p' "$logs/$1")
	read -r passed failed skipped <<<"${counts:-- - -}"
	row "$1" "$passed" "$failed" "$skipped" "$2" "${servers:-none}"
}

status=0
for adapter in $adapters; do
	echo "==> $adapter"
	result=ok
	if ! with_servers go test -C "adapters/$adapter" -run '^TestConformance$' 2>&1 | tee "$logs/$adapter"; then
		result=FAIL
		status=1
	fi
	report "$adapter" "$result" >>"$logs/table"
done

echo
row Adapter Passed Failed Skipped Result Servers
cat "$logs/table"
exit $status
