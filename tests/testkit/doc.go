// Package testkit has the helpers that several test packages share.
package testkit
