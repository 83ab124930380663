#!/usr/bin/env bash
# Runs the named suites of tests, which are the suite_ functions below. The Makefile groups them.
#
#   scripts/test.sh unit adapters
#
# Tests use containers if an engine is running, and otherwise redis-server or, as a last resort,
# miniredis. Package conformance/redistest documents the variables that override that choice.
source "$(dirname "$0")/lib.sh"

adapters=(adapters/goredis adapters/redigo adapters/rueidis adapters/valkeygo)

suite_style() {
	step . check_formatting
	step . go vet ./...
}

suite_unit() {
	step . env REDLATCH_REQUIRED= go test -short ./... # skips the tests that need a server
	step tests go test -short ./virtual
}

suite_race() {
	step . with_servers -- go test -race ./...
	step tests go test -race -short ./virtual
	step tests go test -race -short -run TestSimulation ./sim
}

# Each adapter's go.mod requires the oldest client that it supports.
suite_adapters() {
	for adapter in "${adapters[@]}"; do
		step "$adapter" with_servers -- go test -short ./...
	done
}

# Without -short, the adapters also test unusual configurations of their clients.
suite_adapters_in_depth() {
	for adapter in "${adapters[@]}"; do
		step . with_servers -- scripts/newest-client.sh "$adapter" go test -race ./...
	done
}

# Each server version is paired with a different client, at its oldest supported version.
suite_server_versions() {
	step adapters/rueidis with_servers -image redis-7.0 -- go test ./...
	step adapters/redigo with_servers -image redis-8.0 -- go test ./...
	step adapters/valkeygo with_servers -image valkey-8.1 -- go test ./...
	step adapters/goredis with_servers -image redis-7.0 -- go test ./...
	if can_build redis-6.0; then
		step adapters/goredis with_servers -image redis-6.0 -- go test -short ./...
		step tests env REDLATCH_IMAGE=redis-6.0 go test -count=1 ./linear
	fi
	if can_build valkey-9; then
		step adapters/goredis with_servers -image valkey-9 -- go test -short ./...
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
			step "$module" with_servers -- env GOTOOLCHAIN=local "$go" test -short ./...
		fi
	done
}

check_formatting() {
	local files
	files=$(gofmt -l .) || return
	[ -z "$files" ] || fail "run gofmt -w on these files:"$'\n'"$files"
}

# The redistest command prints which kind of server it has started. It is built on first use.
redistest() {
	local program=$repository/.tools/redistest
	go build -C "$repository/conformance/redistest" -o "$program" ./cmd/redistest && "$program" "$@"
}

# with_servers [FLAG...] -- COMMAND... runs a command with three servers in REDLATCH_ADDRS.
with_servers() {
	redistest -n 3 "$@"
}

# can_build IMAGE reports whether an optional image is available. Debian may withdraw the packages
# for these at any time, which must not fail the build.
can_build() {
	redistest -images "$1" && return
	skipped+=("the tests on $1, whose image cannot be built")
	return 1
}

[ $# -gt 0 ] || fail "name at least one suite"
skipped=()
for suite; do
	declare -F "suite_${suite//-/_}" >/dev/null || fail "there is no suite \"$suite\""
	"suite_${suite//-/_}"
done

[ ${#skipped[@]} = 0 ] || printf 'Skipped %s.\n' "${skipped[@]}"
summarize_steps
