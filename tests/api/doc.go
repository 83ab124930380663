// Package api compares the stable API of every published module with testdata/api.txt, so that no change to it
// is accidental. scripts/release.sh refuses a patch version if that file has changed.
package api
