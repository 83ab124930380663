#!/usr/bin/env bash
# Runs a command in an adapter's folder with the newest client that we test. The adapter's own go.mod requires
# the oldest that it supports, and is left unchanged.
#
#   scripts/newest-client.sh adapters/goredis go test ./...
#
# The newest version is the one that tests/go.mod requires, so it is pinned in one place.
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)
cd "$root/$1"
shift
export GOWORK=off

client=$(awk '/the oldest supported version/ { print $1 }' go.mod)
version=$(go -C "$root/tests" list -m -f '{{.Version}}' "$client")

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
cp go.mod go.sum "$tmp"
GOFLAGS="$(go env GOFLAGS) -modfile=$tmp/go.mod"
export GOFLAGS
go get "$client@$version" 2>"$tmp/log" || { cat "$tmp/log" >&2; exit 1; }
echo "using $client $version"
"$@"
