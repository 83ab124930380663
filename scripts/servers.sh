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
	go build -C conformance/redistest . || fail "cannot build redistest, which starts the servers"
	if ! output=$(REDLATCH_SERVERS=$1 go run -C conformance/redistest ./cmd/redistest -- true 2>&1); then
		echo "Cannot use REDLATCH_SERVERS=$1, so trying the next kind." >&2
		grep -v '^exit status' <<<"$output" >&2
		return 1
	fi
}

container_kind=containers
if grep -qsx ID=debian /etc/os-release; then
	container_kind=debian
fi

if [ -n "${REDLATCH_SERVERS-}" ]; then
	echo "$REDLATCH_SERVERS"
elif installed docker && works "$container_kind"; then
	echo "$container_kind"
elif { installed redis-server || installed valkey-server; } && works process; then
	echo process
elif [ -n "${REDLATCH_IMAGE-}" ]; then
	fail "cannot run $REDLATCH_IMAGE, either in Docker or as an installed server"
else
	echo miniredis
fi
