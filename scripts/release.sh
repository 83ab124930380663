#!/usr/bin/env bash
# Releases all the published modules under one version. It never pushes.
#
#   scripts/release.sh v0.1.0           # a dry run in a temporary clone, which also tries scripts/packages.sh
#   scripts/release.sh -apply v0.1.0    # adds the commits and tags to this repository
#
# During development, the modules find each other through replace directives, which would break
# "go get" and "go install". A release therefore has two commits. In the first, which is tagged, the
# modules require each other at the new version. The second restores the go.mod and go.sum files.
source "$(dirname "$0")/lib.sh"

apply=false
if [ "${1-}" = -apply ]; then
	apply=true
	shift
fi
version=${1-}

# tag_of FOLDER prints the new tag of the module in that folder.
tag_of() {
	if [ "$1" = . ]; then echo "$version"; else echo "$1/$version"; fi
}

# dependencies FOLDER prints the folders of the project's modules that this module requires.
dependencies() {
	local dir
	for dir in $(published_modules); do
		if grep -Eq "^(require)?[[:blank:]]+$(module_path "$dir") v" "$1/go.mod"; then echo "$dir"; fi
	done
}

# Prints the published modules so that each comes after its dependencies.
release_order() {
	local dir dependency
	for dir in $(published_modules); do
		for dependency in "$dir" $(dependencies "$dir"); do echo "$dependency $dir"; done
	done | tsort
}

check_preconditions() {
	local number='(0|[1-9][0-9]*)' dir previous
	[[ $version =~ ^v[01]\.$number\.$number(-[0-9A-Za-z.-]+)?$ ]] ||
		fail "\"$version\" is not a version like v0.1.0; v2 and later would need new module paths"
	[ -z "$(git status --porcelain)" ] || fail "there are uncommitted changes"
	git symbolic-ref -q HEAD >/dev/null || fail "no branch is checked out"
	for dir in $(published_modules); do
		[ -z "$(git tag --list "$(tag_of "$dir")")" ] || fail "the tag $(tag_of "$dir") already exists"
	done
	awk '/^## / { unreleased = /Unreleased/ } unreleased && /^- / { found = 1 } END { exit !found }' CHANGELOG.md ||
		fail "CHANGELOG.md lists nothing under [Unreleased]"

	go test -C tests -count=1 ./api || fail "the code does not have the API that tests/api lists"

	# Only v0.N.0 and v1.0.0 may change that API. Later minor versions will need a rule that allows additions.
	previous=$(git describe --tags --abbrev=0 --match 'v[0-9]*' 2>/dev/null) || return 0
	if ! [[ $version =~ ^(v0\.$number|v1\.0)\.0(-|$) ]]; then
		git --no-pager diff --exit-code --unified=0 "$previous" -- tests/api/testdata/api.txt ||
			fail "$version must have the same API as $previous, but has the changes above"
	fi
}

# Makes the go command fetch the project's modules from the current folder's tags, so that it computes
# the same checksums that users will get. A temporary module cache keeps a dry run out of the real one.
fetch_own_modules_from_here() {
	local n=${GIT_CONFIG_COUNT:-0}
	export "GIT_CONFIG_KEY_$n=url.file://$PWD.insteadOf" "GIT_CONFIG_VALUE_$n=https://$root_module"
	export GIT_CONFIG_COUNT=$((n + 1))

	GOPROXY=file://$(go env GOMODCACHE)/cache/download,$(go env GOPROXY)
	GONOPROXY=$root_module,$(go env GONOPROXY)
	GONOSUMDB=$root_module,$(go env GONOSUMDB)
	export GOPROXY GONOPROXY GONOSUMDB GOMODCACHE=$work/modules GOFLAGS="-modcacherw ${GOFLAGS-}"
}

tag_head() {
	git tag --force --annotate --message "$(module_path "$1") $version" "$(tag_of "$1")" >/dev/null
}

# Dates the changelog, and removes the passages that apply only until the first version is tagged.
update_documents() {
	local document
	awk -v heading="## [${version#v}] - $(date -u +%F)" \
		'{ print } /^## \[Unreleased\]/ { print "\n" heading }' CHANGELOG.md >"$work/document"
	cp "$work/document" CHANGELOG.md

	for document in $(git ls-files '*.md'); do
		sed '/^<!-- begin untagged -->$/,/^<!-- end untagged -->$/d' "$document" >"$work/document"
		cp "$work/document" "$document"
	done
}

commit_release() {
	local dir dependency
	for dir in $(modules); do
		for dependency in $(dependencies "$dir"); do
			go mod edit -require="$(module_path "$dependency")@$version" "$dir/go.mod"
		done
	done
	git commit --quiet --all --message "Release $version"

	# A module's go.sum needs the checksums of its dependencies, so those are tagged first.
	for dir in $(release_order); do
		for dependency in $(published_modules); do
			go mod edit -dropreplace="$(module_path "$dependency")" "$dir/go.mod"
		done
		! grep -q '=>' "$dir/go.mod" || fail "$dir/go.mod replaces a module that is not ours"
		(cd "$dir" && go mod tidy) 2>"$work/log" || fail "go mod tidy failed in $dir: $(cat "$work/log")"
		git add --all
		git commit --quiet --amend --no-edit
		tag_head "$dir"
	done

	# Moving a tag to the final commit keeps its checksum, because only other modules have changed since.
	for dir in $(published_modules); do tag_head "$dir"; done
}

# Checks that each module's imports and checksums resolve from the final tags.
verify_release() {
	local dir
	rm -rf "${GOMODCACHE:?}"/{cache/vcs,cache/download/"$root_module","$root_module","$root_module"@*}
	for dir in $(published_modules); do
		(cd "$dir" && go list -test -deps ./...) &>"$work/log" || fail "$dir is broken: $(cat "$work/log")"
		echo "verified $(module_path "$dir")@$version"
	done
}

check_preconditions
branch=$(git symbolic-ref --short HEAD)
start=$(git rev-parse --short HEAD)
tags=$(for dir in $(published_modules); do tag_of "$dir"; done | xargs)

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
git clone --quiet --shared --no-tags . "$work/clone"
for key in user.name user.email; do # these may be configured for this repository only
	if value=$(git config "$key"); then git -C "$work/clone" config "$key" "$value"; fi
done
cd "$work/clone"

fetch_own_modules_from_here
update_documents
commit_release
verify_release
if ! $apply; then
	scripts/packages.sh "$work/packages" || fail "cannot build the packages; see what scripts/packages.sh needs"
fi
git checkout --quiet --no-overlay "$start" -- '*go.mod' '*go.sum'
git commit --quiet --message "Restore the replace directives after $version"

if ! $apply; then
	echo "The dry run succeeded. With -apply (APPLY=1 for make), it would add two commits to $branch, and the tags $tags."
	exit
fi
cd "$repository"
git pull --quiet --ff-only --tags "$work/clone" HEAD
cat <<EOF

$version has been committed and tagged locally. If CI has passed for $start, publish it:

    git push --atomic origin $branch $tags

A published version can never be changed. Until then, this undoes the release:

    git tag -d $tags && git reset --hard $start
EOF
