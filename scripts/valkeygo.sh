#!/usr/bin/env bash
# Makes the adapter for valkey-go of that for rueidis: the one client is a copy of the other, with types of
# other names. Only go.mod is the adapter's own.
#
#   scripts/valkeygo.sh [FOLDER]    # default: adapters/valkeygo
set -euo pipefail
cd "$(dirname "$0")/.."
to=${1:-adapters/valkeygo}
for from in adapters/rueidis/*.go; do
	file=$(basename "$from")
	client=valkey # what "rueidis." stands for: in tests the adapter, and the client is called client
	case $file in example_test.go) ;; *_test.go) client=valkeygo ;; esac
	{
		printf '// Code generated from %s by scripts/valkeygo.sh; DO NOT EDIT.\n\n' "$from"
		sed -E "/^\/\/ The client's module is /,/^\/\/\$/d
			s#github.com/redis/rueidis#github.com/valkey-io/valkey-go#; s#adapters/rueidis#adapters/valkeygo#
			s/\brueidis\.([A-Z])/$client.\1/g; s/\b(Is|Non)?Redis(Err|Error|Result|Message|Nil)\b/\1Valkey\2/g
			s/redis-([abc]:)/valkey-\1/g; s/^(package|\/\/ Package) rueidis/\1 valkeygo/; s/redlatch: rueidis:/redlatch: valkeygo:/; s/\brueidis\b/valkey-go/g" "$from"
	} | gofmt >"$to/${file/rueidis/valkeygo}"
done
