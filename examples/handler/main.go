// Command handler is an HTTP service that charges each order under a lock. It shows how to tell a client
// truthfully whether to retry, how to answer a readiness probe, and how to shut down gracefully.
//
//	go run ./handler -redis localhost:6379
//	curl -i -X POST localhost:8080/orders/7/charge
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/adapters/goredis"
	"github.com/redlatch/redlatch/observe"
)

const (
	lockWait        = 2 * time.Second
	chargeTimeout   = 20 * time.Second // includes lockWait
	probeTimeout    = 2 * time.Second
	shutdownTimeout = 25 * time.Second // Kubernetes kills the process after 30 s; Docker needs --stop-timeout 30
)

type service struct {
	locks  *redlatch.Provider
	charge func(ctx context.Context, order int64) error
}

func (s *service) routes() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /orders/{order}/charge", s.handleCharge)
	mux.HandleFunc("GET /readyz", s.handleReady)
	return mux
}

func (s *service) handleCharge(w http.ResponseWriter, r *http.Request) {
	// As text, "7" and "07" would be two locks for one order.
	order, err := strconv.ParseInt(r.PathValue("order"), 10, 64)
	if err != nil {
		http.Error(w, "the order must be a number", http.StatusBadRequest)
		return
	}

	// A client that hangs up must not cancel the charge: a canceled call can still go through after the release.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), chargeTimeout)
	defer cancel()

	mutex := redlatch.Within(s.locks.Mutex(fmt.Sprintf("order/%d", order)), lockWait)
	err = redlatch.Do(ctx, mutex, func(ctx context.Context) error { return s.charge(ctx, order) })
	if err != nil {
		log.Printf("order %d: %v", order, err)
	}

	// Only ErrNotRun proves that nothing was charged. A charge that has returned an error may still go through.
	notRun := errors.Is(err, redlatch.ErrNotRun)
	switch {
	case err == nil:
		w.WriteHeader(http.StatusNoContent)
	case notRun && errors.Is(err, redlatch.ErrNotAcquired):
		http.Error(w, "another request is processing this order", http.StatusConflict)
	case notRun:
		w.Header().Set("Retry-After", "5")
		http.Error(w, "the order was not charged; try again", http.StatusServiceUnavailable)
	default:
		http.Error(w, "the order may have been charged; check before trying again", http.StatusInternalServerError)
	}
}

func (s *service) handleReady(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), probeTimeout)
	defer cancel()
	if err := s.locks.Ping(ctx); err != nil {
		http.Error(w, "locks are unavailable", http.StatusServiceUnavailable)
	}
}

// serve handles requests until ctx ends, and then lets those in progress finish.
func (s *service) serve(ctx context.Context, listener net.Listener) error {
	server := &http.Server{Handler: s.routes(), ReadHeaderTimeout: 10 * time.Second}
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(listener) }()

	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	}

	// The server goes first, because its requests may still need to acquire locks.
	ctx, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
	defer cancel()
	return errors.Join(server.Shutdown(ctx), s.locks.Shutdown(ctx))
}

func main() {
	listenAddr := flag.String("listen", "localhost:8080", "the address to serve HTTP on")
	redisAddr := flag.String("redis", "localhost:6379", "the address of Redis")
	flag.Parse()

	if err := run(*listenAddr, *redisAddr); err != nil {
		log.Fatal(err)
	}
}

func run(listenAddr, redisAddr string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	client := redis.NewClient(&redis.Options{Addr: redisAddr})
	defer client.Close()

	locks, err := redlatch.New(&redlatch.Options{KeyPrefix: "lock:", Observer: observe.Log(nil)}, goredis.New(client))
	if err != nil {
		return err
	}
	defer locks.Close() // interrupts the work that Shutdown gave up waiting for

	listener, err := net.Listen("tcp", listenAddr)
	if err != nil {
		return err
	}
	log.Print("listening on ", listener.Addr())
	return (&service{locks, slowCharge}).serve(ctx, listener)
}

// slowCharge stands for a call to a payment provider. It takes long enough for a second request to conflict.
//
// A timeout or a lost lock can still abandon the call in flight, and a client can repeat its request, so a real call
// sends the order as its idempotency key.
func slowCharge(ctx context.Context, order int64) error {
	select {
	case <-time.After(5 * time.Second):
		log.Printf("charged order %d", order)
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
