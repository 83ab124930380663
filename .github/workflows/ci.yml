name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

env:
  REDLATCH_REQUIRED: containers

jobs:
  lint:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.work
          cache-dependency-path: '**/go.sum'
      - run: sudo apt-get update && sudo apt-get install --no-install-recommends lua-check spin
      - run: make lint check demo spec

  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
      - name: Install the servers that some tests start
        run: |
          sudo apt-get update
          sudo apt-get install --no-install-recommends redis-server nutcracker postgresql prometheus \
            mariadb-server-core mariadb-client-core
      - name: Use the official images instead of building our own
        run: |
          for image in redis:6.0 redis:7.0 redis:8.0 valkey/valkey:8.1 valkey/valkey:9; do
            docker pull --quiet "$image"
            docker tag "$image" "redlatch/${image#*/}"
          done

      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
          cache: false
      - run: echo "GOROOT_OLDEST=$(go env GOROOT)" >>"$GITHUB_ENV"
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.work
          cache-dependency-path: '**/go.sum'

      - run: make test-all
      - run: make test-oldest-go
