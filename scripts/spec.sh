#!/usr/bin/env bash
# Checks the models of the protocol in spec with Spin, each of them whole: a search that is cut short fails. Then
# each breakage that a model lists must break it, and a short way there is printed. Arguments: models; none: all.
# DEEP=1 takes the larger bounds, too.
set -euo pipefail
cd "$(dirname "$0")/../tests/spec"
command -v spin >/dev/null || { echo 'spin is missing; it is a package of Debian' >&2; exit 1; }
spec=$PWD
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

# explore MODEL FLAGS [DEFINITIONS] leaves what Spin says in $tmp/out. A model with a formula is about what must
# happen at last, if no process is left waiting for ever; the others are about what must never happen.
explore() {
	local flags="-DSAFETY $2" how=
	! lives "$1" || flags='-DNFAIR=4 -DCOLLAPSE' how='-a -f'
	rm -f "$tmp"/*
	(cd "$tmp" && spin -a -o3 $3 "$spec/$1.pml" >/dev/null && gcc -O2 -w -DNOREDUCE $flags -o pan pan.c &&
		./pan $how -E -m1000000 -w24 >out 2>&1) || true
	if ! grep -q 'errors: ' "$tmp/out" || grep -q 'errors: 0' "$tmp/out" && grep -q 'not completed\|depth too small' "$tmp/out"; then
		cat "$tmp/out" >&2
		echo "$1 $3: not explored" >&2
		exit 1
	fi
}

lives() { grep -q '^ltl ' "$1.pml"; }

# said EXPRESSION prints what an expression has in brackets, where Spin says it first.
said() { sed -n "s/$1.*/\1/p" "$tmp/out" | head -1; }

# story prints the way to the breakage; where something never happens, what goes on instead for ever.
story() { # MODEL DEFINITION
	(cd "$tmp" && spin -T -k ./*.trail "$2" "$spec/$1.pml") | sed '/^spin:/,$d; /^ltl \|^Never claim/d' |
		if lives "$1"; then sed '1,/START OF CYCLE/d' | awk '!seen[$0]++ { print "  for ever: " $0 }'; else sed 's/^/  /'; fi
}

[ $# -gt 0 ] || set -- $(ls ./*.pml | sed 's,./,,; s,.pml,,')
if [ $# -gt 1 ]; then # two at a time, told in their order
	printf '%s\n' "$@" | xargs -P 2 -I '{}' sh -c "'$spec/../../scripts/spec.sh' '{}' >'$tmp/{}' 2>&1" || failed=yes
	for model; do cat "$tmp/$model"; done
	exit ${failed:+1}
fi
for model; do
	# A line "Also with ..." has further definitions to check the model with, "Deeper with ..." larger bounds.
	(echo && sed -n "s/^ \* \(Also${DEEP:+\\|Deeper}\) with \(.*\)\.$/\2/p" "$model.pml") | while read -r with; do
		explore "$model" -DCOLLAPSE "$with"
		grep -q 'errors: 0' "$tmp/out" || { cat "$tmp/out" >&2; echo "$model $with: broken" >&2; exit 1; }
		printf '%s%s: %s states, depth %s, %.0f MB, %s s\n' "$model" "${with:+ with $with}" "$(said '^ *\([0-9]*\) states, stored')" \
			"$(said '.*depth reached \([0-9]*\)')" "$(said '^ *\([0-9.]*\)[[:space:]]*total actual memory')" "$(said '.*elapsed time \([0-9.]*\)')"
	done
	sed -n '/^#ifndef BREAK/q; s,^#define \([A-Z_]*\) [0-9]* */\* \(.*\) \*/$,\1 \2,p' "$model.pml" | while read -r name what; do
		explore "$model" -DBFS "-DBREAK=$name"
		! grep -q 'errors: 0' "$tmp/out" || { echo "$model: $name breaks nothing" >&2; exit 1; }
		steps=$(story "$model" "-DBREAK=$name")
		printf '\n%s, %s, %d steps: %s\n%s\n' "$model" "$name" "$(wc -l <<<"$steps")" "$what" "$steps"
	done
	echo
done
