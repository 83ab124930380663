package checker_test

import (
	"fmt"
	"time"

	"github.com/redlatch/redlatch/tests/checker"
)

// The second worker got the mutex a second before the first released it.
func ExampleCheck() {
	noon := time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)
	history := []checker.Acquisition{
		{
			Name: "orders", Client: "worker-1", Kind: checker.Exclusive, Token: 7,
			Granted: noon, Released: noon.Add(3 * time.Second),
		},
		{
			Name: "orders", Client: "worker-2", Kind: checker.Exclusive, Token: 8,
			Granted: noon.Add(2 * time.Second), Released: noon.Add(4 * time.Second),
		},
	}
	fmt.Println(checker.Check(history, nil))
	// Output:
	// exclusion violation on "orders" at 12:00:02.000000: two holders overlapped for 1s
	// 	exclusive orders by worker-1, token 7, granted 12:00:00.000000, released 12:00:03.000000
	// 	exclusive orders by worker-2, token 8, granted 12:00:02.000000, released 12:00:04.000000
}
