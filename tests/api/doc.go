// Package api compares the exported API of every published module with testdata/api.txt, so that no change to it
// is accidental.
package api
