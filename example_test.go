package redlatch_test

import (
	"context"
	"errors"
	"log"
	"log/slog"
	"net/http"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/observe"
)

func Example() {
	locks, err := redlatch.New(nil, goredis.New(client))
	if err != nil {
		log.Fatal(err)
	}
	defer locks.Close()

	err = redlatch.Do(context.Background(), locks.Mutex("report"), func(ctx context.Context) error {
		return writeReport(ctx) // ctx also ends if the lock is lost
	})
	if err != nil {
		log.Print(err)
	}
}

// With three independent servers, any two are enough.
func ExampleNew() {
	opts := &redlatch.Options{
		Expiry:    10 * time.Second, // how long others wait after a holder has crashed
		KeyPrefix: "shop:",
		Observer:  observe.Log(slog.Default()),
	}
	locks, err := redlatch.New(opts, goredis.New(client1), goredis.New(client2), goredis.New(client3))
	if err != nil {
		log.Fatal(err)
	}
	defer locks.Close()
}

// The error says what became of the work.
func ExampleDo() {
	err := redlatch.Do(context.Background(), locks.Mutex("report"), writeReport)
	switch {
	case errors.Is(err, redlatch.ErrNotRun):
		log.Print("the report was not started, so it is safe to try again: ", err)
	case errors.Is(err, redlatch.ErrLost):
		log.Print("another process may have written the report at the same time: ", err)
	case err != nil:
		log.Print("writing the report failed: ", err)
	}
}

// A process may be paused for longer than its lease, and then write although it has lost the lock. The database
// prevents that by rejecting a token that is lower than one it has seen.
func ExampleDo_fencing() {
	err := redlatch.Do(context.Background(), locks.Mutex("report"), func(ctx context.Context) error {
		lease, _ := redlatch.FromContext(ctx)
		result, err := db.ExecContext(ctx,
			"UPDATE reports SET body = $1, token = $2 WHERE name = 'daily' AND token <= $2",
			"all is well", lease.Token())
		if err != nil {
			return err
		}

		// A rejected write is not an error in SQL. It only matches no row.
		rows, err := result.RowsAffected()
		if err == nil && rows == 0 {
			return errors.New("a later holder has already written the report")
		}
		return err
	})
	if err != nil {
		log.Print(err)
	}
}

// A handler waits for up to a second, and tells contention from an outage.
func ExampleWithin() {
	http.HandleFunc("POST /report", func(w http.ResponseWriter, r *http.Request) {
		err := redlatch.Do(r.Context(), redlatch.Within(locks.Mutex("report"), time.Second), writeReport)

		var nodeErr *redlatch.NodeError
		switch {
		case errors.Is(err, redlatch.ErrNotAcquired):
			http.Error(w, "the report is already being written", http.StatusConflict)
		case errors.As(err, &nodeErr):
			http.Error(w, "try again later", http.StatusServiceUnavailable)
		case err != nil:
			http.Error(w, "the report failed", http.StatusInternalServerError)
		}
	})
}

// A program that may start before Redis does waits for it.
func ExampleWaitForReady() {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()

	if err := redlatch.Do(ctx, redlatch.WaitForReady(locks.Mutex("report")), writeReport); err != nil {
		log.Print(err)
	}
}

// Two transfers between the same accounts cannot deadlock, in whatever order they name them.
func ExampleLockAll() {
	ctx := context.Background()
	lease, err := redlatch.LockAll(ctx, locks.Mutex("account/7"), locks.Mutex("account/3"))
	if err != nil {
		log.Fatal(err)
	}

	err = lease.Run(ctx, func(ctx context.Context) error { // ctx ends if either lock is lost
		_, err := db.ExecContext(ctx, "CALL transfer(7, 3, 100)")
		return err
	})
	if err != nil {
		log.Print(err)
	}
}

// The report is written at most once an hour, however many replicas try and however soon it is finished.
func ExampleHoldAtLeast() {
	hourly := redlatch.HoldAtLeast(locks.Mutex("report"), time.Hour)

	err := redlatch.Do(context.Background(), redlatch.Within(hourly, 0), writeReport)
	if err != nil && !errors.Is(err, redlatch.ErrNotAcquired) {
		log.Print(err)
	}
}

func ExampleHoldAtMost() {
	err := redlatch.Do(context.Background(), redlatch.HoldAtMost(locks.Mutex("report"), time.Minute), writeReport)
	if errors.Is(err, redlatch.ErrOverdue) {
		log.Print("the report took more than a minute")
	}
}

// Stop taking requests, give the holders of locks some time to finish, and then end the leases that are left.
func ExampleProvider_Shutdown() {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()

	if err := server.Shutdown(ctx); err != nil {
		log.Print(err)
	}
	if err := locks.Shutdown(ctx); err != nil {
		log.Print(errors.Join(err, locks.Close()))
	}
}

func ExampleProvider_Ping() {
	http.HandleFunc("GET /ready", func(w http.ResponseWriter, r *http.Request) {
		if err := locks.Ping(r.Context()); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	})
}

// A goroutine waits for the lock of the function that started it.
func ExampleWithoutLeases() {
	report := locks.Mutex("report")
	err := redlatch.Do(context.Background(), report, func(ctx context.Context) error {
		detached := redlatch.WithoutLeases(context.WithoutCancel(ctx))
		go func() {
			log.Print(redlatch.Do(detached, report, writeReport)) // with ctx, this would be ErrDeadlock
		}()
		return nil
	})
	if err != nil {
		log.Print(err)
	}
}
