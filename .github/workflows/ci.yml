name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

env:
  GOWORK: 'off' # go.work is for editors, and would make the oldest Go switch to a newer version
  REDLATCH_SERVERS: containers # the official images; a missing server fails its tests, but two of the command's skip without root

jobs:
  lint:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version-file: go.work
          cache-dependency-path: '**/go.sum'
      - run: sudo apt-get update && sudo apt-get install --no-install-recommends lua-check spin
      - run: make -k lint demo spec

  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version: stable
          cache-dependency-path: '**/go.sum'
      - run: sudo apt-get update && sudo apt-get install --no-install-recommends redis-server lua5.4 luajit
      - run: make test

  test-other-platforms:
    strategy:
      fail-fast: false
      matrix:
        os: [macos-15, windows-2025, ubuntu-24.04-arm]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version-file: go.work
          cache: false # the root module has no dependencies
      - run: go test -short ./...

  test-rest:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
      - name: Install the servers that some tests start
        run: |
          sudo apt-get update
          sudo apt-get install --no-install-recommends redis-server nutcracker postgresql prometheus \
            mariadb-server-core mariadb-client-core docker-registry lua5.4 luajit time
      - uses: actions/setup-go@v7
        with:
          go-version-file: go.work
          cache-dependency-path: '**/go.sum'
      - run: make test-rest

  test-oldest-go:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version-file: go.mod
          cache: false
      - name: Record the oldest Go's folder
        env:
          GOTOOLCHAIN: local
        run: echo "GOROOT_OLDEST=$(go env GOROOT)" >>"$GITHUB_ENV"
      - uses: actions/setup-go@v7
        with:
          go-version-file: go.work
          cache-dependency-path: '**/go.sum'

      - name: Check that the oldest Go is the one in go.mod
        run: |
          oldest=$(sed -n 's/^go \(1\.[0-9]*\).*/\1/p' go.mod)
          GOTOOLCHAIN=local "$GOROOT_OLDEST/bin/go" version | grep -F " go$oldest."
      - run: make test-oldest-go
