#!/usr/bin/env bash
# Prints the best kind of server that works on this machine, as a value for REDLATCH_SERVERS. If that variable
# is set, it prints that. On Debian it chooses images built from packages, so that no registry is contacted.
# The make targets use this script, and so does a plain "go test", through internal/testkit/testenv.
source "$(dirname "$0")/lib.sh"

installed() {
	command -v "$1" >/dev/null
}

# works KIND starts a server of that kind, and explains why if it cannot.
works() {
	local output
	if ! output=$(REDLATCH_SERVERS=$1 go run -C conformance/redistest ./cmd/redistest -- true 2>&1); then
		grep -v '^exit status' <<<"$output" >&2
		return 1
	fi
}

containers=containers
if grep -qsx ID=debian /etc/os-release; then
	containers=debian
fi

if [ -n "${REDLATCH_SERVERS-}" ]; then
	echo "$REDLATCH_SERVERS"
elif installed docker && works "$containers"; then
	echo "$containers"
elif { installed redis-server || installed valkey-server; } && works process; then
	echo process
elif [ -n "${REDLATCH_IMAGE-}" ]; then
	fail "cannot run $REDLATCH_IMAGE, either in Docker or as an installed server"
else
	echo miniredis
fi
