package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/bsm/redislock"
	"github.com/jackc/pgx/v5"

	"github.com/redlatch/redlatch"
	adapter "github.com/redlatch/redlatch/adapters/goredis"
	"github.com/redlatch/redlatch/admin"
	"github.com/redlatch/redlatch/election"
	"github.com/redlatch/redlatch/fence"
)

// A prepareFunc does what is not timed, and returns the call that is. Nothing needs closing, because each worker
// process prepares only once.
type prepareFunc func(ctx context.Context, s *setup) (call func() error, err error)

// A setup is what one worker needs to call a feature.
type setup struct {
	featureJob
	size                    int
	redisAddr, postgresAddr string
	locks                   *redlatch.Provider

	// While weighsCommands is set, each command adds its peak resident size to commandBytes.
	weighsCommands bool
	commandBytes   atomic.Int64
}

func newSetup(ctx context.Context, f feature, j job) (s *setup, err error) {
	s = &setup{featureJob: j.Feature, size: j.Feature.UsualSize, redisAddr: j.Addrs[0]}
	if f.usesPostgres {
		s.postgresAddr, s.redisAddr = j.Addrs[0], j.Addrs[1]
	}
	if s.Variant == atTenTimes {
		s.size *= 10
	}
	s.locks, err = s.newProvider()

	// Earlier workers were killed while they held locks.
	return s, errors.Join(err, newGoRedis(s.redisAddr).FlushAll(ctx).Err())
}

func (s *setup) newProvider() (*redlatch.Provider, error) {
	var node redlatch.Scripter = adapter.New(newGoRedis(s.redisAddr))
	if s.Variant == withTwoMethods {
		node = struct{ redlatch.Scripter }{node}
	}
	return redlatch.New(nil, node)
}

func (s *setup) names() []string {
	names := make([]string, s.size)
	for i := range names {
		names[i] = "item:" + strconv.Itoa(i)
	}
	return names
}

func (s *setup) lockNames(ctx context.Context, names []string) (*redlatch.Lease, error) {
	lockers := make([]redlatch.Locker, len(names))
	for i, name := range names {
		lockers[i] = s.locks.Mutex(name)
	}
	return redlatch.LockAll(ctx, lockers...)
}

// command runs a program, and returns its output.
func (s *setup) command(ctx context.Context, program string, args ...string) ([]byte, error) {
	if s.weighsCommands {
		// GNU time is small. For a child of this process, Linux would report at least this process's own size.
		program, args = "time", append([]string{"-f", "%M", program}, args...)
	}
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stderr = &stderr
	output, err := cmd.Output()

	if err == nil && s.weighsCommands {
		var kilobytes int64
		_, err = fmt.Sscan(stderr.String(), &kilobytes)
		s.commandBytes.Add(kilobytes << 10)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %s", cmd, err, &stderr)
	}
	return output, nil
}

func lockAll(ctx context.Context, s *setup) (func() error, error) {
	names := s.names()
	return func() error {
		held, err := s.lockNames(ctx, names)
		if err != nil {
			return err
		}
		return held.Release(ctx)
	}, nil
}

func obtainMulti(ctx context.Context, s *setup) (func() error, error) {
	client, names := redislock.New(newGoRedis(s.redisAddr)), s.names()
	return func() error {
		held, err := client.ObtainMulti(ctx, names, redislockTTL, nil)
		if err != nil {
			return err
		}
		return held.Release(ctx)
	}, nil
}

func lockOwned(ctx context.Context, s *setup) (func() error, error) {
	data := make([]byte, s.size)
	return func() error {
		lock := s.locks.OwnedLock("deploy")
		if _, err := lock.Acquire(ctx, "owner", redlatchTTL, data); err != nil {
			return err
		}
		return lock.Release(ctx, "owner")
	}, nil
}

func obtainWithToken(ctx context.Context, s *setup) (func() error, error) {
	client := redislock.New(newGoRedis(s.redisAddr))
	options := &redislock.Options{Token: "owner", Metadata: string(make([]byte, s.size))}
	return func() error {
		held, err := client.Obtain(ctx, "deploy", redislockTTL, options)
		if err != nil {
			return err
		}
		return held.Release(ctx)
	}, nil
}

func commitFenced(ctx context.Context, s *setup) (func() error, error) {
	held, err := s.lockNames(ctx, s.names())
	if err != nil {
		return nil, err
	}
	return commitAfter(ctx, s, func(tx pgx.Tx) error { return fence.Pgx(ctx, tx, "fences", held) })
}

func commitPlain(ctx context.Context, s *setup) (func() error, error) {
	return commitAfter(ctx, s, func(pgx.Tx) error { return nil })
}

// commitAfter prepares a transaction that calls first, and then updates one row.
func commitAfter(ctx context.Context, s *setup, first func(pgx.Tx) error) (func() error, error) {
	db, err := connectPostgres(ctx, s.postgresAddr)
	if err != nil {
		return nil, err
	}
	_, err = db.Exec(ctx, `DROP TABLE IF EXISTS fences, accounts;
		CREATE TABLE fences (name text PRIMARY KEY, token bigint NOT NULL);
		CREATE TABLE accounts AS SELECT 0 AS balance`)

	return func() error {
		return pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error {
			if err := first(tx); err != nil {
				return err
			}
			_, err := tx.Exec(ctx, "UPDATE accounts SET balance = balance + $1", 1)
			return err
		})
	}, err
}

// handOverLeadership prepares a call that makes the leader step down, and returns when another candidate leads.
func handOverLeadership(ctx context.Context, s *setup) (func() error, error) {
	elected, stepDown, failed := make(chan int), make(chan struct{}), make(chan error)
	for candidate := range s.size {
		locks, err := s.newProvider()
		if err != nil {
			return nil, err
		}
		go func() {
			failed <- election.Run(ctx, locks.Mutex("leader"), func(context.Context, *redlatch.Lease) error {
				elected <- candidate
				<-stepDown
				return nil
			})
		}()
	}

	var leader int
	awaitLeader := func() error {
		select {
		case leader = <-elected:
			return nil
		case err := <-failed:
			return fmt.Errorf("a candidate has stopped: %w", err)
		}
	}
	err := awaitLeader()
	time.Sleep(200 * time.Millisecond) // for the others to queue and subscribe

	return func() error {
		for former := leader; leader == former; {
			stepDown <- struct{}{}
			if err := awaitLeader(); err != nil {
				return err
			}
		}
		return nil
	}, err
}

func inspect(ctx context.Context, s *setup) (func() error, error) {
	permits := s.locks.Semaphore("pool", s.size)
	err := concurrently(s.size, func(int) error {
		_, err := permits.Acquire(ctx)
		return err
	})
	return func() error {
		state, err := admin.Inspect(ctx, permits.Locker())
		if err == nil && len(state.Holders) != s.size {
			return fmt.Errorf("found %d of %d holders", len(state.Holders), s.size)
		}
		return err
	}, err
}

func runJobs(ctx context.Context, s *setup) (func() error, error) {
	names := s.names()
	return func() error {
		return concurrently(s.size, func(i int) error {
			_, err := s.command(ctx, filepath.Join(s.Dir, "redlatch"), "run", "--node", s.redisAddr, names[i], "--", "true")
			return err
		})
	}, nil
}

func flockJobs(ctx context.Context, s *setup) (func() error, error) {
	names := s.names()
	return func() error {
		return concurrently(s.size, func(i int) error {
			_, err := s.command(ctx, "flock", filepath.Join(s.Dir, names[i]), "true")
			return err
		})
	}, nil
}

func listLocks(ctx context.Context, s *setup) (func() error, error) {
	_, err := s.lockNames(ctx, s.names())
	return func() error {
		output, err := s.command(ctx, filepath.Join(s.Dir, "redlatch"), "ls", "--node", s.redisAddr)
		if listed := bytes.Count(output, []byte("item:")); err == nil && listed != s.size {
			return fmt.Errorf("listed %d of %d locks", listed, s.size)
		}
		return err
	}, err
}
