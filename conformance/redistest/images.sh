#!/bin/sh
# Builds a server image from Debian packages, for machines without an image registry.
#
#   images.sh TAG SUITE redis|valkey
#   images.sh 127.0.0.1/redlatch/redis:7.0 bookworm redis
#
# The packages are downloaded into a temporary apt root, which leaves the machine's own package lists
# and packages alone. The mirror and the keyring are the machine's.
set -eu
tag=$1 suite=$2 server=$3
keyring=/usr/share/keyrings/debian-archive-keyring.gpg

fail() {
	echo "images.sh: $*" >&2
	exit 1
}

# Prints the URI of the archive from which this machine gets its own release, if it runs Debian.
debian_mirror() {
	. /etc/os-release
	[ "$ID" = debian ] || return 0
	apt-get indextargets --no-release-info --format '$(REPO_URI)' "Release: $VERSION_CODENAME" | head -n 1
}

command -v apt-get >/dev/null || fail "apt-get is not installed"
mirror=$(debian_mirror)
[ -n "$mirror" ] || fail "this machine does not run Debian, or has not run apt-get update"

# Several test binaries may need the same image at once.
exec 9>"${TMPDIR:-/tmp}/redistest-images-$(id -u).lock"
flock 9
if docker image inspect "$tag" >/dev/null 2>&1; then
	exit 0
fi

umask 022
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 1' HUP INT TERM
cd "$work"

mkdir -p lists/partial cache/archives/partial empty
echo "deb [signed-by=$keyring] $mirror $suite main" >sources.list
apt-config dump | grep -E '^Acquire::(https?|ForceIPv[46]|Retries)[: ]' >apt.conf || true # keep any proxy
cat >>apt.conf <<EOF
Dir::Etc::main "/dev/null";
Dir::Etc::parts "$work/empty";
Dir::Etc::sourcelist "$work/sources.list";
Dir::Etc::sourceparts "$work/empty";
Dir::Etc::preferences "/dev/null";
Dir::Etc::preferencesparts "$work/empty";
Dir::State "$work";
Dir::State::status "/dev/null";
Dir::Cache "$work/cache";
Debug::NoLocking "true";
Acquire::Languages "none";
Acquire::Check-Valid-Until "false";
APT::Sandbox::User "";
EOF
export APT_CONFIG="$work/apt.conf"
apt-get -qq update
apt-get -qq install --download-only --no-install-recommends "$server-tools"

# Unpack the server and its dependencies into a file system with a merged /usr.
for dir in bin lib lib64 sbin; do
	mkdir -p "root/usr/$dir"
	ln -s "usr/$dir" "root/$dir"
done
for package in cache/archives/*.deb; do
	dpkg --fsys-tarfile "$package" | tar -x -C root --keep-directory-symlink --exclude=./usr/share
done
mkdir -m 777 root/data

# Debian ships one program, which acts as the server when it is called by that name.
ln -s "$server-check-rdb" "root/usr/bin/$server-server"

tar -C root --owner=0 --group=0 -cf image.tar .
docker import \
	--change "ENTRYPOINT [\"/usr/bin/$server-server\"]" \
	--change "USER 999:999" \
	--change "WORKDIR /data" \
	--change "EXPOSE 6379" \
	image.tar "$tag" >/dev/null
