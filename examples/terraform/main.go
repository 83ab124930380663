// Command terraform is a state backend for Terraform and OpenTofu. Their locks are owned locks: one replica of
// this service can take a lock and another release it, and a restart loses nothing.
//
//	terraform {
//	  backend "http" {
//	    address        = "http://localhost:8080/state/prod"
//	    lock_address   = "http://localhost:8080/state/prod"
//	    unlock_address = "http://localhost:8080/state/prod"
//	  }
//	}
//
// It refuses writes without a lock, so -lock=false does not work. Real use also needs authentication, and a Redis
// server that persists its data.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"io"
	"log"
	"net/http"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/adapters/goredis"
	"github.com/redlatch/redlatch/owned"
)

const (
	lockTTL      = 24 * time.Hour // Terraform never renews a lock, so this must outlast the longest run
	maxStateSize = 64 << 20
)

type backend struct {
	client *redis.Client
	locks  *redlatch.Provider
}

func newBackend(client *redis.Client) (*backend, error) {
	locks, err := redlatch.New(&redlatch.Options{KeyPrefix: "terraform:lock:"}, goredis.New(client))
	return &backend{client, locks}, err
}

func (b *backend) routes() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /state/{name}", handler(b.read))
	mux.Handle("POST /state/{name}", handler(b.write))
	mux.Handle("LOCK /state/{name}", handler(b.lock))
	mux.Handle("UNLOCK /state/{name}", handler(b.unlock))
	return mux
}

// stateLock returns the lock of the requested state. It can use the name as the client has spelled it only because
// stateKey does too, and Redis compares keys byte for byte. If the states were in a database that ignores case, "prod"
// and "Prod" would be two locks for one state.
func (b *backend) stateLock(r *http.Request) *owned.Lock {
	return b.locks.OwnedLock(r.PathValue("name"))
}

func stateKey(r *http.Request) string { return "terraform:state:" + r.PathValue("name") }

// lock uses the ID that Terraform chose as the owner, and stores the whole request to show to other runs.
func (b *backend) lock(r *http.Request, body []byte) ([]byte, error) {
	record, err := b.stateLock(r).TryAcquire(r.Context(), lockID(body), lockTTL, body)
	if held, ok := errors.AsType[*owned.HeldError](err); ok && held.SameOwner {
		// Terraform is repeating a request whose response was lost.
		record, err = held.Holder, nil
	}
	if err != nil {
		return nil, err
	}

	// Terraform reads the state next, so a delayed write of an earlier run must be rejected from now on.
	err = b.store(r, record.Token)
	if errors.Is(err, owned.ErrNotLocked) {
		// The token is stale, and this run would get it again for as long as it holds the lock. So release the lock,
		// unless a repeated request has already got a fresh token.
		current, _ := b.stateLock(r).Renew(r.Context(), lockID(body), lockTTL)
		if current.Token == record.Token {
			_ = b.stateLock(r).Release(r.Context(), lockID(body))
		}
	}
	return nil, err
}

func (b *backend) unlock(r *http.Request, body []byte) (_ []byte, err error) {
	if len(body) == 0 { // "terraform force-unlock" does not send the ID that it was given
		_, err = b.stateLock(r).ForceRelease(r.Context())
	} else {
		err = b.stateLock(r).Release(r.Context(), lockID(body))
	}

	if errors.Is(err, owned.ErrNotLocked) {
		return nil, nil
	}
	return nil, err
}

// lockID returns the ID in Terraform's lock info. If there is none it returns "", which package owned rejects.
func lockID(body []byte) string {
	var info struct{ ID string }
	_ = json.Unmarshal(body, &info)
	return info.ID
}

func (b *backend) read(r *http.Request, _ []byte) ([]byte, error) {
	return b.client.HGet(r.Context(), stateKey(r), "state").Bytes()
}

func (b *backend) write(r *http.Request, state []byte) ([]byte, error) {
	record, err := b.stateLock(r).Renew(r.Context(), r.URL.Query().Get("ID"), lockTTL)
	if err != nil {
		return nil, err
	}
	return nil, b.store(r, record.Token, "state", state)
}

// The lock can be forced open between checking its owner and writing the state, so writes are fenced.
var storeScript = redis.NewScript(`
	if tonumber(ARGV[1]) < tonumber(redis.call('HGET', KEYS[1], 'token') or 0) then return 0 end
	redis.call('HSET', KEYS[1], 'token', unpack(ARGV))
	return 1`)

// store saves token and the given fields and values, unless a higher token has been saved.
func (b *backend) store(r *http.Request, token int64, fields ...any) error {
	if token <= 0 {
		return errors.New("the lock has no fencing token")
	}
	args := append([]any{token}, fields...)
	stored, err := storeScript.Run(r.Context(), b.client, []string{stateKey(r)}, args...).Bool()
	if err == nil && !stored {
		return owned.ErrNotLocked
	}
	return err
}

// A handler maps a request and its body to the body of the response.
type handler func(r *http.Request, body []byte) ([]byte, error)

func (h handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxStateSize))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	body, err = h(r, body)

	switch held, isHeld := errors.AsType[*owned.HeldError](err); {
	case err == nil:
		_, _ = w.Write(body)
	case isHeld:
		w.WriteHeader(http.StatusLocked)
		_, _ = w.Write(held.Holder.Data)
	case errors.Is(err, owned.ErrNotLocked):
		http.Error(w, "this run does not hold the lock", http.StatusConflict)
	case errors.Is(err, redlatch.ErrInvalid):
		http.Error(w, err.Error(), http.StatusBadRequest)
	case errors.Is(err, redis.Nil):
		http.NotFound(w, r)
	default: // Terraform retries after this status
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	}
}

func main() {
	listenAddr := flag.String("listen", "localhost:8080", "the address to serve HTTP on")
	redisAddr := flag.String("redis", "localhost:6379", "the address of Redis")
	flag.Parse()

	b, err := newBackend(redis.NewClient(&redis.Options{Addr: *redisAddr}))
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(http.ListenAndServe(*listenAddr, b.routes()))
}
