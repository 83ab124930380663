#!/usr/bin/env bash
# Runs the named suites of tests, which are the suite_ functions below. The Makefile groups them.
#
#   scripts/test.sh unit adapters
#
# scripts/servers.sh chooses the servers. What cannot run on them is left out, and listed at the end.
source "$(dirname "$0")/lib.sh"

adapters=(adapters/goredis adapters/redigo adapters/rueidis adapters/valkeygo)

suite_style() {
	step . check_formatting
	step . go vet ./...
}

suite_unit() {
	step . go test -short ./...
	step tests go test -short ./virtual
	step tests go test -count=1 ./api
}

suite_race() {
	step_with_servers . go test -race ./...
	step tests go test -race -short ./virtual
	step tests go test -race -short -run TestSimulation ./sim
}

# Each adapter's go.mod requires the oldest client that it supports.
suite_adapters() {
	for adapter in "${adapters[@]}"; do
		step_with_servers "$adapter" go test -short ./...
	done
}

# Without -short, the adapters also test unusual configurations of their clients.
suite_adapters_in_depth() {
	for adapter in "${adapters[@]}"; do
		step_with_servers . scripts/newest-client.sh "$adapter" go test -race ./...
	done
}

# Each server version is paired with a different client, at its oldest supported version.
suite_server_versions() {
	if [[ $REDLATCH_SERVERS != containers && $REDLATCH_SERVERS != debian ]]; then
		left_out+=("the tests on each server version, which need containers")
		return
	fi
	REDLATCH_IMAGE=redis:7.0 step_with_servers adapters/rueidis go test ./...
	REDLATCH_IMAGE=redis:8.0 step_with_servers adapters/redigo go test ./...
	REDLATCH_IMAGE=valkey/valkey:8.1 step_with_servers adapters/valkeygo go test ./...
	REDLATCH_IMAGE=redis:7.0 step_with_servers adapters/goredis go test ./...
	if available redis:6.0; then
		REDLATCH_IMAGE=redis:6.0 step_with_servers adapters/goredis go test -short ./...
		REDLATCH_IMAGE=redis:6.0 step tests go test -count=1 ./linear
	fi
	if available valkey/valkey:9; then
		REDLATCH_IMAGE=valkey/valkey:9 step_with_servers adapters/goredis go test -short ./...
	fi
}

suite_command() {
	step cmd/redlatch go test -count=1 ./...
}

suite_load() {
	step tests go test -short ./load
}

suite_integrations() {
	for module in redlatchtest $(modules | grep '^contrib/'); do
		step "$module" go test ./...
	done
}

suite_examples() {
	for module in $(modules | grep '^examples'); do
		step "$module" go test -count=1 ./...
	done
}

# Everything in the tests module. Packages run one at a time, so that they do not starve each other.
suite_system() {
	step tests go test -count=1 -p 1 -timeout 15m ./...
}

suite_tools() {
	step conformance/redistest go test -count=1 ./...
	step tests/bench go test -count=1 ./...
}

# The modules that declare the same Go version as the root.
suite_oldest_go() {
	local go=${GOROOT_OLDEST:-$(go env GOROOT)}/bin/go
	step . "$go" version
	for module in $(published_modules); do
		if grep -qxF "$(grep '^go ' go.mod)" "$module/go.mod"; then
			step_with_servers "$module" env GOTOOLCHAIN=local "$go" test -short ./...
		fi
	done
}

check_formatting() {
	local files
	files=$(gofmt -l .) || return
	[ -z "$files" ] || fail "run gofmt -w on these files:"$'\n'"$files"
}

# step_with_servers FOLDER COMMAND... is a step with three real servers in REDLATCH_ADDRS.
step_with_servers() {
	if [ "$REDLATCH_SERVERS" = miniredis ]; then
		left_out+=("${*:2} in $1, with the conformance suite")
	else
		step "$1" redistest -n 3 -- "${@:2}"
	fi
}

# available IMAGE reports whether to test an optional image. Debian may withdraw the packages for
# these at any time, which must not fail the build.
available() {
	if [ "$REDLATCH_SERVERS" = debian ] && ! REDLATCH_IMAGE=$1 redistest -- true; then
		left_out+=("the tests on $1, whose image cannot be built")
		return 1
	fi
}

choose_servers() {
	if [ -z "${REDLATCH_SERVERS-}" ]; then
		REDLATCH_SERVERS=$(scripts/servers.sh)
		export REDLATCH_SERVERS
		unset CI # which forbids skipping tests; a CI job names the servers that it requires
	fi
	echo "Testing with REDLATCH_SERVERS=$REDLATCH_SERVERS."
	if [ "$REDLATCH_SERVERS" = miniredis ]; then
		left_out+=("every test that needs a real server; install Docker or redis-server to run them")
	fi
}

[ $# -gt 0 ] || fail "name at least one suite"
left_out=()
[ "$*" = "style unit" ] || choose_servers
for suite; do
	declare -F "suite_${suite//-/_}" >/dev/null || fail "there is no suite \"$suite\""
	"suite_${suite//-/_}"
done

[ ${#left_out[@]} = 0 ] || printf 'LEFT OUT: %s.\n' "${left_out[@]}"
summarize_steps
