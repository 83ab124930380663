package redlatch_test

import (
	"database/sql"
	"net/http"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/internal/testkit/fake"
)

// This module has no Redis client, so here the examples run on fake nodes. A test in examples/guide replaces this
// file, and runs them on real servers.
var (
	client, client1, client2, client3 = fake.NewMutexNode(), fake.NewMutexNode(), fake.NewMutexNode(), fake.NewMutexNode()

	goredis  fakeAdapter
	locks, _ = redlatch.New(nil, goredis.New(client))

	db     *sql.DB
	server http.Server
)

// A fakeAdapter stands for package adapters/goredis.
type fakeAdapter struct{}

func (fakeAdapter) New(node *fake.Node) redlatch.Scripter { return node }
