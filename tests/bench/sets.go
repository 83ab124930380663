package main

import (
	"context"
	"errors"
	"time"

	"github.com/bsm/redislock"

	"github.com/redlatch/redlatch/owned"
)

// regionDelay stands for a server in another region, where the number of round trips decides.
const regionDelay = 20 * time.Millisecond

// setFeatures are those of the section "sets", which lists each size in a row of its own.
var setFeatures = []feature{
	{name: "`owned.All` of 2", size: 2, ours: ownSet, alternative: obtainMultiWithToken},
	{name: "`owned.All` of 10", size: 10, ours: ownSet, alternative: obtainMultiWithToken},
	{name: "`owned.All` of 100", size: 100, ours: ownSet, alternative: obtainMultiWithToken},
	{name: "`owned.All` of 1,000", size: 1000, ours: ownSet, alternative: obtainMultiWithToken},
	{name: "`LockAll` of 1,000", size: 1000, ours: lockAll, alternative: obtainMulti},
	{name: "Fenced transaction, 1 lock", size: 1, ours: commitFenced, alternative: commitPlain, usesPostgres: true},
	{name: "Fenced transaction, 10 locks", size: 10, ours: commitFenced, alternative: commitPlain, usesPostgres: true},
	{
		name: "Fenced transaction, 1,000 locks", size: 1000,
		ours: commitFenced, alternative: commitPlain, usesPostgres: true,
	},
}

func (b *bench) sets(ctx context.Context) string {
	postgresAddr, stopPostgres, err := startPostgres(ctx)
	if err != nil {
		b.recordFailure(err)
		return ""
	}
	defer stopPostgres()

	variants := []contender{{name: atUsualSize}, {name: withAlternative}}
	var rows [][]string
	for _, f := range setFeatures {
		one := load{addrs: b.oneNode(), processes: 1}
		if f.usesPostgres {
			one.addrs = []string{postgresAddr, b.oneNode()[0]}
		}

		row := []string{f.name}
		for _, l := range []load{one, one.delayed(networkDelay), one.delayed(regionDelay)} {
			latency := column{results: b.measureFeature(ctx, f, variants, "", b.rounds, l), metric: medianLatency}
			row = append(row, latency.cell(atUsualSize, withAlternative), latency.cell(withAlternative, ""))
		}
		rows = append(rows, row)
	}
	headings := []string{"", "Loopback, p50 µs", "Alternative", "2 ms", "Alternative", "20 ms", "Alternative"}
	return markdownTable(headings, rows)
}

// ownSet prepares a call that acquires, renews and releases a set, as three requests of a user would.
func ownSet(ctx context.Context, s *setup) (func() error, error) {
	var locks []*owned.Lock
	for _, name := range s.names() {
		locks = append(locks, s.locks.OwnedLock(name))
	}
	return func() error {
		_, acquireErr := owned.All(locks...).TryAcquire(ctx, "owner", redlatchTTL, nil)
		_, renewErr := owned.All(locks...).Renew(ctx, "owner", redlatchTTL)
		return errors.Join(acquireErr, renewErr, owned.All(locks...).Release(ctx, "owner"))
	}, nil
}

// obtainMultiWithToken is like ownSet. A request that has only the token must obtain the locks again, which also
// renews them, before it can release them.
func obtainMultiWithToken(ctx context.Context, s *setup) (func() error, error) {
	const requests = 3
	client, names := redislock.New(newGoRedis(s.redisAddr)), s.names()
	return func() (err error) {
		var held *redislock.Lock
		for range requests {
			if held, err = client.ObtainMulti(ctx, names, redislockTTL, &redislock.Options{Token: "owner"}); err != nil {
				return err
			}
		}
		return held.Release(ctx)
	}, nil
}
