package monitoring

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"testing"

	"github.com/redlatch/redlatch/observe"
)

func TestAnyNameFallsIntoAListedGroup(t *testing.T) {
	mux := http.NewServeMux()
	observer, err := newObserver(mux)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"order:1", "order/2", "order\xff", "4711", "\xff/3", ""} {
		observer(observe.Event{Kind: observe.Acquired, Context: t.Context(), Type: "mutex", Lock: name})
	}

	page := httptest.NewRecorder()
	mux.ServeHTTP(page, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	labels := regexp.MustCompile(`lock_name="[^"]*"`).FindAllString(page.Body.String(), -1)
	slices.Sort(labels)
	if got, want := slices.Compact(labels), []string{`lock_name="order"`, `lock_name="other"`}; !slices.Equal(got, want) {
		t.Errorf("/metrics has the status %d and the labels %s, want %s", page.Code, got, want)
	}
}
