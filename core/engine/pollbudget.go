package engine

import (
	"sync"
	"time"

	"github.com/redlatch/redlatch/internal/tuning"
)

// A pollBudget limits the polls that come sooner than usual. It is a token bucket which all of an engine's locks share,
// so that many busy locks do not exhaust the application's pool. It is safe for concurrent use.
type pollBudget struct {
	mu     sync.Mutex
	fullAt time.Time // when the bucket will be full again
}

// take reports whether a waiter may poll early, and if so charges the poll to the budget.
func (b *pollBudget) take() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	debt := max(time.Until(b.fullAt), 0)
	if debt >= tuning.MaxEarlyPollDebt {
		return false
	}
	b.fullAt = time.Now().Add(debt + tuning.EarlyPollCost)
	return true
}

// refund returns the cost of one poll.
func (b *pollBudget) refund() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.fullAt = b.fullAt.Add(-tuning.EarlyPollCost)
}
