# `make` lists the targets. Longer steps are scripts.
.DEFAULT_GOAL := help
export GOWORK := off

.PHONY: help
help: ## this list
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-12s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

.PHONY: demo
demo: ## the tour on embedded Redis: ten seconds, needs nothing but Go
	@cd examples && go run ./tour

.PHONY: check
check: ## within a minute: gofmt, go vet, the root module, the locks in virtual time; needs nothing but Go
	@scripts/check.sh

.PHONY: test
test: check ## within five: check, each client on one server, the command, a crowd; containers, redis-server or miniredis
	@scripts/test.sh -short

.PHONY: test-all
test-all: lint test test-rest sim spec ## everything, as CI does: half an hour on two processors

.PHONY: test-rest
test-rest: ## what test leaves out: all images and configurations, chaos, deployments, releases
	@scripts/test.sh -rest

.PHONY: lint
lint: ## gofmt, go build, go vet, staticcheck, go mod tidy and dependencies of every module, names and English of the documents
	@scripts/lint.sh

.PHONY: images
images: ## build the container images of the tests that are missing: Redis 7.0, 8.0, Valkey 8.1
	@cd conformance/redistest && go run ./cmd/redistest -images

.PHONY: sim
sim: ## simulate clusters in virtual time for FOR=1m, from SEED=1 on, without -race
	@scripts/sim.sh $(or $(FOR),1m) $(or $(SEED),1)

.PHONY: spec
spec: ## check the models of the protocol, and find what breaks them; needs spin
	@scripts/spec.sh $(MODELS)

.PHONY: chaos
chaos: ## break containers under load at random for FOR=10m; a checker judges
	@cd tests && go run ./chaos/cmd/chaos -for $(or $(FOR),10m) $(if $(SEED),-seed $(SEED))

.PHONY: mutants
mutants: ## break one rule of the library after the other, for five minutes; a test must notice each
	@cd tests && go run ./mutants -write

.PHONY: release
release: ## try what VERSION=v0.1.0 would tag; with APPLY=1 make the commits and tags, locally
	@scripts/release.sh $(if $(APPLY),-apply) $(if $(UNCHECKED),-unchecked) $(if $(PACKAGES),-packages=$(PACKAGES)) $(VERSION)

.PHONY: packages
packages: ## make programs, a Debian package and an image of this commit, in TO=dist
	@scripts/packages.sh $(or $(TO),dist)

.PHONY: bench
bench: ## lock and unlock beside the bare clients, call by call
	@cd tests/bench && go test -run '^$$' -bench . -benchtime $(or $(FOR),2s)

.PHONY: instructions
instructions: ## count what redis-server executes for lock and unlock, under valgrind
	@cd tests/bench && go run ./cmd/instructions

.PHONY: bench-peers
bench-peers: ## measure beside other libraries, twelve minutes, and write docs/benchmarks.md and bench/results.md
	@cd tests/bench && go run ./cmd/peers
