#!/usr/bin/env bash
# Builds the redlatch command for people who do not have Go: an archive for each platform, a Debian package for
# each Linux architecture, and SHA256SUMS. The same commit and tools produce the same bytes. It publishes nothing.
#
#   scripts/packages.sh DIR [linux/amd64 ...]    # the default is Linux, macOS and Windows on amd64 and arm64
#
# It needs GNU tar, zip for Windows, and Go 1.27.4 or later for nfpm.
set -euo pipefail

nfpm=github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.49.1

if [ $# -eq 0 ]; then
	echo "usage: scripts/packages.sh DIR [OS/ARCH ...]" >&2
	exit 2
fi
mkdir -p "$1"
out=$(cd "$1" && pwd)
shift
platforms=("$@")
[ $# -gt 0 ] || platforms=({linux,darwin,windows}/{amd64,arm64})

cd "$(dirname "$0")/../cmd/redlatch"
module=$PWD
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

umask 022
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct)
export SOURCE_DATE_EPOCH GOWORK=off TZ=UTC

build() {
	CGO_ENABLED=0 go build -trimpath -buildvcs=true -ldflags='-s -w -buildid=' -o "$1" .
}

# print_license NAME FOLDER fails if the folder has no license.
print_license() {
	printf '\n\n======== %s ========\n\n' "$1"
	cat "$2"/LICENSE*
	for notice in "$2"/{NOTICE,PATENTS}*; do
		if [ -f "$notice" ]; then echo && cat "$notice"; fi
	done
}

module_folder() { go list -m -f '{{.Dir}}' "$1"; }

# print_licenses BINARY prints our license, and those of all other code in the binary.
print_licenses() {
	cat ../../LICENSE
	# Some distributions move Go's license out of GOROOT. golang.org/x/sync has the same one.
	print_license "The Go runtime and standard library" "$(module_folder golang.org/x/sync)"
	go version -m "$1" | awk '$1 == "dep" && $2 !~ "^github.com/redlatch/" { print $2 }' | while read -r path; do
		print_license "$path" "$(module_folder "$path")"
	done
}

# The go command derives the version from the commit's tag, or makes up a pseudo-version.
build "$tmp/redlatch"
version=$(go version -m "$tmp/redlatch" | awk '$1 == "mod" && sub(/^v/, "", $3) { print $3 }')
version=${version:-0.0.0}

# The files that all Unix packages share, as they are laid out under /usr.
stage=$tmp/stage
share=$stage/share
mkdir -p "$share"/{man/man1,doc/redlatch,bash-completion/completions,zsh/vendor-completions,fish/vendor_completions.d}
go run ./internal/manpages "$share/man/man1"
gzip -9n "$share"/man/man1/*
"$tmp/redlatch" completion bash >"$share/bash-completion/completions/redlatch"
"$tmp/redlatch" completion zsh >"$share/zsh/vendor-completions/_redlatch"
"$tmp/redlatch" completion fish >"$share/fish/vendor_completions.d/redlatch.fish"

packages=()
for platform in "${platforms[@]}"; do
	os=${platform%/*} arch=${platform#*/}
	name=redlatch_${version}_${os}_$arch
	rm -rf "${stage:?}/bin"
	GOOS=$os GOARCH=$arch build "$stage/bin/"
	print_licenses "$stage"/bin/redlatch* >"$share/doc/redlatch/copyright"
	find "$stage" -exec touch -d "@$SOURCE_DATE_EPOCH" {} +

	if [ "$os" = windows ]; then
		zip -qXj - "$stage/bin/redlatch.exe" "$share/doc/redlatch/copyright" >"$out/$name.zip"
		packages+=("$name.zip")
		continue
	fi

	tar -C "$stage" --sort=name --owner=0 --group=0 --numeric-owner -cf - bin share | gzip -9n >"$out/$name.tar.gz"
	packages+=("$name.tar.gz")

	if [ "$os" = linux ]; then
		deb=redlatch_${version}_$arch.deb
		(cd "$stage" && ARCH=$arch VERSION=$version go run "$nfpm" package -f "$module/nfpm.yaml" -t "$out/$deb" >/dev/null)
		packages+=("$deb")
	fi
done

cd "$out"
sha256sum "${packages[@]}" | tee SHA256SUMS
