package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/redlatch/redlatch/conformance/redistest"
	"github.com/redlatch/redlatch/internal/testkit/testenv"
)

func TestMain(m *testing.M) {
	testenv.ChooseServers()
	m.Run()
}

// The tests send what the HTTP backends of Terraform and OpenTofu do:
//
//   - LOCK and UNLOCK have the same lock info as their body.
//   - POST has the lock's ID in the query, unless -lock=false was given.
//   - For force-unlock, Terraform sends UNLOCK with an empty body (hashicorp/terraform#28421). Recent versions of
//     OpenTofu send the ID that the user typed.
const (
	adaID     = "5b3f6e0a-92c1-4d7e-8a41-0c6d2f9b7e13"
	graceID   = "e81d44c7-0f5a-4b36-9d28-7a1c3e5f6b90"
	adaInfo   = `{"ID":"` + adaID + `","Operation":"OperationTypeApply","Info":"","Who":"ada@laptop",` + infoRest
	graceInfo = `{"ID":"` + graceID + `","Operation":"OperationTypePlan","Info":"","Who":"grace@ci",` + infoRest
	infoRest  = `"Version":"1.9.8","Created":"2026-03-02T09:14:27.41Z","Path":""}`

	firstState  = `{"version":4,"serial":1,"resources":[]}`
	secondState = `{"version":4,"serial":2,"resources":[]}`
)

// A replica is one process of the service.
type replica struct {
	t      *testing.T
	client *redis.Client
	url    string
	stop   func()
}

func startReplica(t *testing.T, server *redistest.Server) *replica {
	client := redis.NewClient(&redis.Options{Addr: server.Addr()})
	b, err := newBackend(client)
	if err != nil {
		t.Fatal(err)
	}
	front := httptest.NewServer(b.routes())

	stop := sync.OnceFunc(func() {
		front.Close()
		b.locks.Close()
		client.Close()
	})
	t.Cleanup(stop)
	return &replica{t, client, front.URL + "/state/" + url.PathEscape(t.Name()), stop}
}

func startReplicas(t *testing.T) (a, b *replica, server *redistest.Server) {
	server = redistest.Start(t, 1, nil)[0]
	return startReplica(t, server), startReplica(t, server), server
}

func (r *replica) send(method, query, body string) (status int, responseBody string) {
	r.t.Helper()
	request, _ := http.NewRequest(method, r.url+query, strings.NewReader(body))
	request.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		r.t.Error(err)
		return 0, ""
	}
	defer response.Body.Close()
	content, _ := io.ReadAll(response.Body)
	return response.StatusCode, string(content)
}

// want sends a request and checks the status. It also checks the response's body if wantBody is not empty.
func (r *replica) want(method, query, body string, wantStatus int, wantBody string) {
	r.t.Helper()
	if status, got := r.send(method, query, body); status != wantStatus || (wantBody != "" && got != wantBody) {
		r.t.Errorf("%s%s: got %d %s, want %d %s", method, query, status, got, wantStatus, wantBody)
	}
}

func TestLockSurvivesRestartOfReplica(t *testing.T) {
	a, b, server := startReplicas(t)
	a.want("LOCK", "", adaInfo, 200, "")
	a.want("GET", "", "", 404, "")
	b.want("LOCK", "", graceInfo, 423, adaInfo)

	a.stop()
	b.want("POST", "?ID="+adaID, firstState, 200, "")
	a = startReplica(t, server)

	a.want("LOCK", "", graceInfo, 423, adaInfo)
	a.want("POST", "?ID="+adaID, secondState, 200, "")
	a.want("UNLOCK", "", adaInfo, 200, "")
	b.want("LOCK", "", graceInfo, 200, "")
	b.want("GET", "", "", 200, secondState)
}

func TestRepeatedRequestsSucceed(t *testing.T) {
	a, b, _ := startReplicas(t)
	a.want("LOCK", "", adaInfo, 200, "")
	b.want("LOCK", "", adaInfo, 200, "")
	a.want("UNLOCK", "", adaInfo, 200, "")
	b.want("UNLOCK", "", adaInfo, 200, "")
}

func TestOnlyHolderCanWriteOrUnlock(t *testing.T) {
	a, b, _ := startReplicas(t)
	a.want("POST", "?ID="+adaID, firstState, 409, "")
	a.want("LOCK", "", adaInfo, 200, "")

	b.want("POST", "?ID="+graceID, firstState, 423, adaInfo)
	b.want("POST", "", firstState, 400, "")
	b.want("UNLOCK", "", graceInfo, 423, adaInfo)
	b.want("UNLOCK", "", "not JSON", 400, "")
	b.want("GET", "", "", 404, "")
}

func TestForceUnlockShutsOutFormerHolder(t *testing.T) {
	for name, body := range map[string]string{"Terraform": "", "OpenTofu": `{"ID":"` + adaID + `"}`} {
		t.Run(name, func(t *testing.T) {
			a, b, _ := startReplicas(t)
			a.want("LOCK", "", adaInfo, 200, "")
			b.want("UNLOCK", "", body, 200, "")
			b.want("LOCK", "", graceInfo, 200, "")

			a.want("POST", "?ID="+adaID, firstState, 423, graceInfo)
			a.want("UNLOCK", "", adaInfo, 423, graceInfo)
		})
	}
}

func TestWriteIsRejectedIfLockIsForcedAfterTheCheck(t *testing.T) {
	a, b, _ := startReplicas(t)
	a.want("LOCK", "", adaInfo, 200, "")
	a.client.AddHook(beforeStore(func() {
		b.want("UNLOCK", "", "", 200, "")
		b.want("LOCK", "", graceInfo, 200, "")
	}))

	a.want("POST", "?ID="+adaID, firstState, 409, "")
	b.want("GET", "", "", 404, "")
}

// The locks are on a server of their own, whose failover forgets that Grace has taken the lock over.
func TestLockWithAStaleTokenIsGivenUp(t *testing.T) {
	servers := redistest.Start(t, 2, nil)
	promoted, former := startReplica(t, servers[0]), startReplica(t, servers[1])
	promoted.want("LOCK", "", adaInfo, 200, "")
	former.want("LOCK", "", graceInfo, 200, "")
	key := "terraform:state:" + t.Name()
	promoted.client.HSet(t.Context(), key, "token", former.client.HGet(t.Context(), key, "token").Val())

	promoted.want("POST", "?ID="+adaID, firstState, 409, "")
	promoted.want("LOCK", "", adaInfo, 409, "")
	promoted.want("LOCK", "", adaInfo, 200, "")
	promoted.want("POST", "?ID="+adaID, firstState, 200, "")
}

func TestDelayedRequestLeavesTheSameRunsNewerLockAlone(t *testing.T) {
	a, b, _ := startReplicas(t)
	a.client.AddHook(beforeStore(sync.OnceFunc(func() {
		b.want("UNLOCK", "", "", 200, "")
		b.want("LOCK", "", adaInfo, 200, "")
	})))

	a.want("LOCK", "", adaInfo, 409, "")
	b.want("POST", "?ID="+adaID, firstState, 200, "")
}

// beforeStore is a go-redis hook that runs just before storeScript is sent.
type beforeStore func()

func (f beforeStore) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if cmd.Name() == "evalsha" && cmd.Args()[1] == storeScript.Hash() {
			f()
		}
		return next(ctx, cmd)
	}
}

func (beforeStore) DialHook(next redis.DialHook) redis.DialHook { return next }

func (beforeStore) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

func TestOneOfManyConcurrentRunsGetsTheLock(t *testing.T) {
	a, b, _ := startReplicas(t)

	statuses := make(chan int, 20)
	for i := range cap(statuses) {
		go func() {
			status, _ := []*replica{a, b}[i%2].send("LOCK", "", fmt.Sprintf(`{"ID":"run-%d"}`, i))
			statuses <- status
		}()
	}

	counts := map[int]int{}
	for range cap(statuses) {
		counts[<-statuses]++
	}
	if counts[200] != 1 || counts[423] != 19 {
		t.Errorf("got the statuses %v, want one 200 and otherwise 423", counts)
	}
}
