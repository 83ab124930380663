#!/usr/bin/env bash
# Tidies every module. They require each other, so an update in one can change the go.mod files of others.
source "$(dirname "$0")/lib.sh"

for module in $(modules); do
	step "$module" go mod tidy
done
summarize_steps
