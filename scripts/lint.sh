#!/usr/bin/env bash
# Runs the linters, and checks the go.mod files and the generated code. It needs luacheck.
source "$(dirname "$0")/lib.sh"

golangci_lint=github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.16.0
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

lint_module() {
	go mod tidy -diff || fail "run make tidy"
	go run "$golangci_lint" run --allow-serial-runners --show-stats=false
}

# vet_for OS ARCH runs go vet for another platform. That compiles every dependency, which takes a third of the time
# without optimizations.
vet_for() {
	GOOS=$1 GOARCH=$2 go vet -gcflags='all=-N -l -dwarf=false' ./...
}

root_has_no_dependencies() {
	[ "$(go list -m all)" = "$root_module" ] || fail "the root module must use only the standard library"
}

workspace_lists_every_module() {
	diff <(modules) <(sed -n 's|^[[:blank:]]\./||p; s|^[[:blank:]]\.$|.|p' go.work | sort)
}

valkeygo_is_generated() {
	cp adapters/valkeygo/go.{mod,sum} "$scratch" # these are not generated
	scripts/valkeygo.sh "$scratch" && diff adapters/valkeygo "$scratch"
}

for module in $(modules); do
	step "$module" lint_module
done
for module in $(published_modules); do
	step "$module" vet_for linux arm # finds constants that overflow a 32-bit int
	step "$module" vet_for darwin arm64
	step "$module" vet_for windows amd64
done
step . find_visible -name '*.lua' -exec luacheck --quiet --no-color {} +
step . root_has_no_dependencies
step . workspace_lists_every_module
step . valkeygo_is_generated
summarize_steps
