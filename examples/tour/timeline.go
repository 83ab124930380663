package main

import (
	"bytes"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/redlatch/redlatch"
)

// A timeline records when each process waited for a lock and held it.
type timeline struct {
	mu    sync.Mutex
	turns []turn // in the order in which they ended
}

// A turn is one acquisition of the lock.
type turn struct {
	process                       string
	symbol                        byte // drawn while the lock is held
	requested, acquired, released time.Time
}

// record runs work under lock. work returns the symbol to draw for it.
func (tl *timeline) record(ctx context.Context, p *process, lock redlatch.Locker,
	work func(*redlatch.Lease) byte) error {
	requested := time.Now()
	return redlatch.DoWithLease(ctx, lock, func(_ context.Context, lease *redlatch.Lease) error {
		acquired := time.Now()
		symbol := work(lease)

		tl.mu.Lock()
		defer tl.mu.Unlock()
		tl.turns = append(tl.turns, turn{p.name, symbol, requested, acquired, time.Now()})
		return nil
	})
}

// checkExclusion returns an error if two turns whose symbols conflict overlapped.
func (tl *timeline) checkExclusion(conflict func(a, b byte) bool) error {
	for i, later := range tl.turns {
		for _, earlier := range tl.turns[:i] {
			if conflict(earlier.symbol, later.symbol) && later.acquired.Before(earlier.released) {
				return fmt.Errorf("%s and %s held the lock at the same time", earlier.process, later.process)
			}
		}
	}
	return nil
}

// draw prints a row for each of the given processes.
func (tl *timeline) draw(p *printer, processes []string, legend string) {
	const width = 60

	start, end := tl.turns[0].requested, tl.turns[len(tl.turns)-1].released
	rows := map[string][]byte{}
	for _, turn := range tl.turns {
		rows[turn.process] = bytes.Repeat([]byte(" "), width)
		if turn.requested.Before(start) {
			start = turn.requested
		}
	}

	column := func(t time.Time) int { return int(width * t.Sub(start) / end.Sub(start)) }
	for _, turn := range tl.turns {
		for i := column(turn.requested); i < column(turn.released); i++ {
			rows[turn.process][i] = turn.symbol
			if i < column(turn.acquired) {
				rows[turn.process][i] = '.'
			}
		}
	}

	for _, name := range processes {
		p.printf("%-8s |%s|", name, rows[name])
	}
	p.printf("%-8s 0 s%*.2f s   %s   . waits\n", "", width-3, end.Sub(start).Seconds(), legend)
}
