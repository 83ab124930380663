name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

env:
  GOWORK: 'off' # go.work is for editors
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
    timeout-minutes: 75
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
