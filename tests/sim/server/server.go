// Package simserver lends redlatchtest's in-memory server to the simulation, without making it public. This module
// is never published.
package simserver

import "github.com/redlatch/redlatch/redlatchtest/internal/server"

type (
	// A Server is one in-memory Redis server.
	Server = server.Server
	// An Identity says who a server is.
	Identity = server.Identity
	// An Error is an error reply.
	Error = server.Error
)

// New returns an empty server that takes its time from the given clock.
var New = server.New
