#!/usr/bin/env bash
# Prints the best kind of server that works on this machine, as a value for REDLATCH_SERVERS. If that variable
# is set, it prints that. On Debian it chooses images built from packages, so that no registry is contacted.
source "$(dirname "$0")/lib.sh"

works() {
	REDLATCH_SERVERS=$1 redistest -- true && echo "$1"
}

containers=containers
if command -v apt-get >/dev/null && grep -qsx ID=debian /etc/os-release; then
	containers=debian
fi

if [ -n "${REDLATCH_SERVERS-}" ]; then
	echo "$REDLATCH_SERVERS"
else
	{ command -v docker >/dev/null && works "$containers"; } || works process || works miniredis
fi
