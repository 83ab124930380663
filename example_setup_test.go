package redlatch_test

import (
	"context"
	"database/sql"
	"net/http"

	"github.com/redlatch/redlatch"
)

// The examples use these placeholders, because this module has no Redis client. They are in a file of their own,
// so that pkg.go.dev does not offer to run the examples that use them.
var (
	goredis interface {
		New(client any) redlatch.Scripter
	} // stands for package adapters/goredis

	client, client1, client2, client3 any // as returned by redis.NewClient

	locks  *redlatch.Provider
	db     *sql.DB
	server *http.Server

	writeReport func(context.Context) error
)
