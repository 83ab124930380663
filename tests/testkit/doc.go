// Package testkit has the helpers that several test packages share and that need no Redis server. Those that do
// are in package clients.
package testkit
