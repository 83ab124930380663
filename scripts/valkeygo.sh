#!/usr/bin/env bash
# Generates the valkey-go adapter from the rueidis adapter. valkey-go is a fork of rueidis that differs only
# in its names. The adapter's go.mod and go.sum are not generated.
#
#   scripts/valkeygo.sh [FOLDER]    # the default is adapters/valkeygo
set -euo pipefail
cd "$(dirname "$0")/.."
target=${1:-adapters/valkeygo}

for source in adapters/rueidis/*.go; do
	file=$(basename "$source")
	{
		printf '// Code generated from %s by scripts/valkeygo.sh; DO NOT EDIT.\n\n' "$source"
		sed -E '
			s#github.com/redis/rueidis#github.com/valkey-io/valkey-go#
			s#adapters/rueidis#adapters/valkeygo#
			s#^(package|// Package) rueidis#\1 valkeygo#
			s/rueidis\.([A-Z])/valkey.\1/g
			s/Redis(Error|Result|Nil)/Valkey\1/g
			s/rueidis/valkey-go/g
		' "$source"
	} | "$(go env GOROOT)/bin/gofmt" >"$target/${file/rueidis/valkeygo}"
done
