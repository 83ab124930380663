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
			s/\brueidis\.([A-Z])/valkey.\1/g
			s/\b(Is|Non)?Redis(Error|Result|Nil)\b/\1Valkey\2/g
			s/\brueidis\b/valkey-go/g
		' "$source"
	} | gofmt >"$target/${file/rueidis/valkeygo}"
done
