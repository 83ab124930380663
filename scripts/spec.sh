#!/usr/bin/env bash
# Checks the models in tests/spec with Spin. Each model must have no violation. A model also lists
# deliberate bugs that can be switched on, and each of them must cause a violation.
#
#   scripts/spec.sh [MODEL]...    # default: all models
set -euo pipefail
models=$(cd "$(dirname "$0")/../tests/spec" && pwd)
if ! command -v spin >/dev/null; then
	echo "spec: spin is not installed" >&2
	exit 1
fi

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

# check MODEL BUG searches all states of a model, and leaves Spin's report in the file "report".
# BUG is the name of the bug to switch on, or 0 for none.
check() {
	local model=$1 bug=$2 search= options=-E
	if [ "$bug" != 0 ]; then
		search=-DBFS # find the shortest counterexample
	fi

	# -E ignores deadlocks. Omit it if the model marks its valid end states with the label "end".
	if grep -q '^end:' "$models/$model.pml"; then
		options=
	fi

	rm -f ./*
	spin -a -DBUG="$bug" "$models/$model.pml" >/dev/null
	gcc -O1 -w -DSAFETY -DNOREDUCE $search -o pan pan.c
	./pan $options -m1000000 >report 2>&1 || true
}

found_violation() { grep -q 'errors: [1-9]' report; }
search_was_complete() { grep -q 'errors: 0' report && ! grep -Eq 'not completed|depth too small' report; }

# bugs MODEL prints the name and description of each bug that a model lists.
bugs() {
	sed -n '/^#ifndef BUG/q; s,^#define \([A-Z_]*\) [0-9]* */\* \(.*\) \*/$,\1 \2,p' "$models/$1.pml"
}

[ $# -gt 0 ] || set -- $(basename -s .pml "$models"/*.pml)
for model; do
	check "$model" 0
	if ! search_was_complete; then
		cat report >&2
		echo "spec: $model has a violation, or was not searched completely" >&2
		exit 1
	fi
	echo "$model: no violation in $(awk '/states, stored/ { print $1 }' report) states"

	bugs "$model" | while read -r bug description; do
		check "$model" "$bug"
		if ! found_violation; then
			echo "spec: $model has no violation with the bug $bug" >&2
			exit 1
		fi
		echo "  violated if $description:"
		spin -T -k ./*.trail -DBUG="$bug" "$models/$model.pml" | sed '/^spin:/,$d; s/^/    /' || true
	done
done
