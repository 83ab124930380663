package scan

import (
	"context"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/redlatch/redlatch/conformance/redistest"
	"github.com/redlatch/redlatch/internal/testkit/testenv"
)

// claimsOf returns the claims of a server whose own line in CLUSTER NODES ends with slots.
func claimsOf(slots string) claims {
	return parseClaims("b 127.0.0.1:2@10002,myself master - 0 0 2 connected 100-200\n" +
		"a 127.0.0.1:1@10001 myself,master - 0 0 1 connected " + slots + "\n" +
		"c :0@0 master,fail,noaddr - 0 0 3 disconnected\n")
}

func sorted(slots slotSet) []int { return slices.Sorted(maps.Keys(slots)) }

func TestClaimsAreReadFromTheServersOwnLine(t *testing.T) {
	for _, tt := range []struct {
		slots           string
		owned, destined []int
	}{
		{"", nil, nil},
		{"0 2-4 16383", []int{0, 2, 3, 4, 16383}, []int{0, 2, 3, 4, 16383}},
		{"1-2 [2->-9b] [7-<-8c]", []int{1, 2}, []int{1, 7}},
		{"x 1-x -1 5-3 16384 0-99999999999 [", nil, nil},
	} {
		got := claimsOf(tt.slots)
		if !slices.Equal(sorted(got.owned), tt.owned) || !slices.Equal(sorted(got.destined), tt.destined) {
			t.Errorf("for %q, got %v; want the owned slots %v and the destined slots %v", tt.slots, got, tt.owned, tt.destined)
		}
	}
}

func TestSlotIsCoveredOnlyIfNoKeyCanBeMissed(t *testing.T) {
	type scan struct{ before, after string }
	type pass []scan
	const leaving, arriving = "7 [7->-b]", "[7-<-b]"
	source, target := scan{leaving, leaving}, scan{arriving, arriving}

	for _, tt := range []struct {
		name      string
		passes    []pass
		isCovered bool
	}{
		{"it stays", []pass{{{"7", "7"}}}, true},
		{"it starts to leave", []pass{{{"7", leaving}}}, false},
		{"it has left", []pass{{{"7", ""}}}, false},
		{"it has come", []pass{{{"", "7"}}}, false},
		{"source and target in one pass", []pass{{source, target}}, false},
		{"source, then target", []pass{{source}, {target}}, true},
		{"source, then target that becomes the owner", []pass{{source}, {{arriving, "7"}}}, true},
		{"target, then source", []pass{{target}, {source}}, false},
		{"the source is dead", []pass{{target}, {target}}, false},
		{"the target is dead or unknown", []pass{{source}, {source}}, false},
	} {
		c := newCoverage()
		for _, scans := range tt.passes {
			c.startPass()
			for _, s := range scans {
				c.addScan(claimsOf(s.before), claimsOf(s.after))
			}
		}
		if c.covered[7] != tt.isCovered {
			t.Errorf("%s: covered is %t", tt.name, c.covered[7])
		}
	}
}

func TestScanFailsIfASlotLeavesMeanwhile(t *testing.T) {
	testenv.ChooseServers()
	cluster := redis.NewClusterClient(&redis.ClusterOptions{Addrs: redistest.Addrs(redistest.StartCluster(t, nil))})
	defer cluster.Close()

	err := scanCluster(t.Context(), cluster, func(ctx context.Context, primary *redis.Client) error {
		if parseClaims(primary.ClusterNodes(ctx).Val()).owned[0] {
			return primary.ClusterDelSlots(ctx, 0).Err()
		}
		return nil
	})
	if err == nil || !strings.Contains(err.Error(), "could scan only") {
		t.Errorf("got the error %v, want one about the missing slot", err)
	}
}
