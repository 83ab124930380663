#!/usr/bin/env bash
# Lists the changes to the published modules that would break a program written for the latest release.
# It prints nothing if there are none, or if there has been no release.
source "$(dirname "$0")/lib.sh"

latest=$(git describe --tags --abbrev=0 --match 'v[0-9]*' 2>/dev/null) || exit 0
apidiff=$(tool golang.org/x/exp/cmd/apidiff@v0.0.0-20261113113407-e3970619a1a4)

old=$(mktemp -d)
trap 'rm -rf "$old"' EXIT
git archive "$latest" | tar -x -C "$old"

# The release's modules find each other in this copy, since its tags may not be public yet.
replacements=()
for dir in $(published_modules); do
	[ ! -e "$old/$dir/go.mod" ] || replacements+=("-replace=$(module_path "$dir")=$old/$dir")
done

for dir in $(published_modules); do
	[ -e "$old/$dir/go.mod" ] || continue # the module is new
	module=$(module_path "$dir")
	(cd "$old/$dir" && go mod edit "${replacements[@]}" && "$apidiff" -m -w "$old/api" "$module")
	(cd "$dir" && "$apidiff" -m -incompatible "$old/api" "$module") | sed -n "s|^- |$module: |p"
done 2> >(grep -v '^Ignoring internal package' >&2)
