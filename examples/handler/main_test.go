package main

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlatch/redlatch"
	"github.com/redlatch/redlatch/redlatchtest"
)

func request(s *service, method, path string) *httptest.ResponseRecorder {
	response := httptest.NewRecorder()
	s.routes().ServeHTTP(response, httptest.NewRequest(method, path, nil))
	return response
}

func TestResponseSaysWhetherOrderWasCharged(t *testing.T) {
	type step func(t *testing.T, node *redlatchtest.Node) error
	nothing := func(*testing.T, *redlatchtest.Node) error { return nil }
	fail := func(_ *testing.T, node *redlatchtest.Node) error { node.Fail(nil); return nil }
	hang := func(_ *testing.T, node *redlatchtest.Node) error { node.Hang(); return nil }
	restart := func(_ *testing.T, node *redlatchtest.Node) error { node.Restart(); return nil }
	disconnect := func(*testing.T, *redlatchtest.Node) error { return errors.New("connection reset") }
	lockOrder := func(t *testing.T, node *redlatchtest.Node) error {
		lease, err := redlatchtest.New(t, nil, node).Mutex("order/7").TryLock(t.Context())
		if err == nil {
			t.Cleanup(func() { lease.Release(context.Background()) })
		}
		return err
	}

	tests := []struct {
		name           string
		before, during step
		wantCalled     bool // whether charge is called
		wantStatus     int
		wantBody       string
	}{
		{"success", nothing, nothing, true, 204, ""},
		{"only the release fails", nothing, fail, true, 204, ""},
		{"another request has the lock", lockOrder, nothing, false, 409, "another request"},
		{"Redis is down", fail, nothing, false, 503, "not charged"},
		{"Redis hangs", hang, nothing, false, 503, "not charged"},
		{"the lock is lost", nothing, restart, true, 500, "may have been charged"},
		{"the charge fails", nothing, disconnect, true, 500, "may have been charged"},
		{"the charge fails to get a lock of its own", nothing, lockOrder, true, 500, "may have been charged"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				node, called := &redlatchtest.Node{}, false
				s := &service{redlatchtest.New(t, nil, node), func(context.Context, int64) error {
					called = true
					return test.during(t, node)
				}}
				if err := test.before(t, node); err != nil {
					t.Fatal(err)
				}

				response := request(s, "POST", "/orders/7/charge")
				node.Recover()

				if called != test.wantCalled {
					t.Errorf("charge was called: %v, want %v", called, test.wantCalled)
				}
				body := response.Body.String()
				if response.Code != test.wantStatus || !strings.Contains(body, test.wantBody) {
					t.Errorf("got %d %q, want %d %q", response.Code, body, test.wantStatus, test.wantBody)
				}
				if called && response.Header().Get("Retry-After") != "" {
					t.Error("the client was told to retry, although the order may have been charged")
				}
			})
		})
	}
}

func TestOrderHasOneLockHoweverItIsSpelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var charged []int64
		s := &service{redlatchtest.New(t, nil), func(_ context.Context, order int64) error {
			charged = append(charged, order)
			time.Sleep(time.Minute)
			return nil
		}}
		var first sync.WaitGroup
		first.Go(func() { request(s, "POST", "/orders/7/charge") })
		synctest.Wait()

		for order, want := range map[string]int{"07": 409, "+7": 409, "7.0": 400} {
			if got := request(s, "POST", "/orders/"+order+"/charge").Code; got != want {
				t.Errorf("order %s got %d while order 7 was being charged, want %d", order, got, want)
			}
		}
		first.Wait()
		if !slices.Equal(charged, []int64{7}) {
			t.Errorf("charged the orders %d, want only 7", charged)
		}
	})
}

func TestChargeOutlastsItsClientButNotItsTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, hangUp := context.WithCancel(t.Context())
		defer hangUp()
		var cause error
		s := &service{redlatchtest.New(t, nil), func(ctx context.Context, _ int64) error {
			hangUp()
			select {
			case <-ctx.Done():
			case <-time.After(shutdownTimeout):
			}
			cause = context.Cause(ctx)
			return cause
		}}

		s.routes().ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, "POST", "/orders/7/charge", nil))
		if !errors.Is(cause, context.DeadlineExceeded) {
			t.Errorf("the charge ended with %v, want its own timeout", cause)
		}
	})
}

func TestReadinessFollowsRedis(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &redlatchtest.Node{}
		s := &service{locks: redlatchtest.New(t, nil, node)}
		wantStatus := func(state string, want int) {
			if got := request(s, "GET", "/readyz").Code; got != want {
				t.Errorf("Redis is %s: got %d, want %d", state, got, want)
			}
		}

		wantStatus("healthy", 200)
		node.Fail(errors.New("READONLY You can't write against a read only replica."))
		wantStatus("a replica", 503)
		node.Hang()
		wantStatus("hung", 503)
		node.Recover()
		wantStatus("healthy again", 200)
	})
}

func TestShutdownLetsChargeFinish(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	ctx, terminate := context.WithCancel(t.Context())
	s := &service{redlatchtest.New(t, nil), func(ctx context.Context, _ int64) error {
		terminate()
		time.Sleep(200 * time.Millisecond)
		return context.Cause(ctx)
	}}
	stopped := make(chan error)
	go func() { stopped <- s.serve(ctx, listener) }()

	response, err := http.Post("http://"+listener.Addr().String()+"/orders/7/charge", "", nil)
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	if response.StatusCode != 204 {
		t.Errorf("got %s during the shutdown, want 204", response.Status)
	}

	if err := <-stopped; err != nil {
		t.Errorf("serve = %v, want nil", err)
	}
	if err := s.locks.Ping(t.Context()); !errors.Is(err, redlatch.ErrClosed) {
		t.Errorf("Ping = %v after the shutdown, want ErrClosed", err)
	}
}
