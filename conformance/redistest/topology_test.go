package redistest

import (
	"errors"
	"strings"
	"testing"

	"github.com/redlatch/redlatch/internal/testkit/want"
)

func TestClusterSpreadsKeysOverItsNodes(t *testing.T) {
	forEachKind(t, realKinds, func(t *testing.T, kind Kind) {
		nodes := StartCluster(t, &Config{Kind: kind})

		owners := make(map[*Server]bool)
		for _, key := range []string{"a", "b", "c"} { // one in each third of the slots
			for _, node := range nodes {
				_, err := send(t.Context(), node.Addr(), "SET", key, "value")
				if err == nil {
					owners[node] = true
				} else if !strings.Contains(err.Error(), "MOVED") {
					t.Errorf("SET %s: %v; want success or a redirection", key, err)
				}
			}
		}
		if len(owners) != 3 {
			t.Errorf("the keys are on %d nodes; want 3", len(owners))
		}
	})
}

func TestSentinelFailsOver(t *testing.T) {
	forEachKind(t, realKinds, func(t *testing.T, kind Kind) {
		s := StartSentinel(t, &Config{Kind: kind})
		old := s.Servers()[0]

		Do(t, old.Kill)
		primary, err := s.Await(t.Context(), old)
		want.NoError(t, err)
		wantReply(t, primary, "OK", "SET", "key", "value")

		Do(t, old.Restart)
		eventually(t, func() error {
			if value, err := send(t.Context(), old.Addr(), "GET", "key"); value != "value" {
				return errors.Join(errors.New("the old primary is not replicating"), err)
			}
			return nil
		})
	})
}
