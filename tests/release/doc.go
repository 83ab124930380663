// Package release tests scripts/release.sh on a clone of the repository's last commit.
package release
