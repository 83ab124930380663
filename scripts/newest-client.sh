#!/usr/bin/env bash
# Runs a command in an adapter's folder with the newest client that we test. The adapter's own go.mod requires
# the oldest that it supports, and is left unchanged. The command gets servers in REDLATCH_ADDRS.
#
#   scripts/newest-client.sh adapters/goredis go test ./...
#
# The newest version is the one that tests/go.mod requires, so it is pinned in one place.
source "$(dirname "$0")/lib.sh"
cd "$1"
shift

client=$(awk '/the oldest supported version/ { print $1 }' go.mod)
version=$(go -C "$repository/tests" list -m -f '{{.Version}}' "$client")

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
cp go.mod go.sum "$tmp"
go get -modfile="$tmp/go.mod" "$client@$version" 2>"$tmp/log" || fail "$(cat "$tmp/log")"
echo "using $client $version"
with_servers env GOFLAGS="$(go env GOFLAGS) -modfile=$tmp/go.mod" "$@"
