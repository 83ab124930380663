package main

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/adapters/goredis"
	"github.com/redlatch/redlatch/observe"
)

var names = []string{"ada", "barbara", "edsger", "grace", "leslie", "tony"}

// A process stands for a program on a machine of its own. It shares nothing with the others except the
// servers.
type process struct {
	name    string
	clients []*redis.Client
	locks   *redlatch.Provider
	arrived chan struct{} // closed when its first call has been queued or has returned
}

func (t *tour) startProcess(name string) (*process, error) {
	p := &process{name: name, arrived: make(chan struct{})}
	var nodes []redlatch.Scripter
	for _, addr := range t.addrs {
		client := redis.NewClient(&redis.Options{Addr: addr})
		p.clients = append(p.clients, client)
		nodes = append(nodes, goredis.New(client))
	}

	markArrived := sync.OnceFunc(func() { close(p.arrived) })
	opts := &redlatch.Options{
		Timeout: 15 * time.Second, // longer than usual, because the servers share the CPU with the tour
		Observer: func(e observe.Event) {
			if e.Kind == observe.Waiting || e.Kind == observe.Acquired || e.Kind == observe.NotAcquired {
				markArrived()
			}
		},
	}

	var err error
	p.locks, err = redlatch.New(opts, nodes...)
	return p, err
}

// disconnect keeps anything that the process sends from reaching a server.
func (p *process) disconnect() {
	for _, client := range p.clients {
		client.Close()
	}
}

func (p *process) stop() {
	p.locks.Close()
	p.disconnect()
}

// runProcesses runs work in n processes at once.
func (t *tour) runProcesses(n int, work func(i int, p *process) error) error {
	errs := make([]error, n)
	var wg sync.WaitGroup
	for i, name := range names[:n] {
		p, err := t.startProcess(name)
		if err != nil {
			return err
		}
		wg.Go(func() {
			defer p.stop()
			errs[i] = work(i, p)
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// go-redis would log each attempt to reach a server that the tour has stopped.
func init() { redis.SetLogger(discardLogger{}) }

type discardLogger struct{}

func (discardLogger) Printf(context.Context, string, ...any) {}
