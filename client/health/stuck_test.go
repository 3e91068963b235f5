package health

import (
	"slices"
	"testing"

	"github.com/perdure/perdure/client"
)

// A stuck key needs attention, but does not hold up the maintenance of its cluster.
func TestStuckKeyNeedsAttention(t *testing.T) {
	s := trio()
	s.Clusters[0].Stores = []client.StoreStatus{{Name: "orders", Durables: []client.DurableStatus{
		{Name: "audit"},
		{Name: "billing", StuckKeys: client.StuckKeys{Count: 2, Key: "ada", FirstID: 7, Waiting: 3, Seconds: 301}},
		{Name: "mail", StuckKeys: client.StuckKeys{Full: true}},
	}}}
	want := []string{
		"durable billing of store orders: key ada has waited 5m1s for the acknowledgement of message 7, with 3 more behind it; 2 keys are stuck",
		"durable mail of store orders: so many keys are unfinished that no new key is served",
	}
	if got := attention(s, nil); !slices.Equal(got, want) {
		t.Errorf("needs attention: %q", got)
	}
	if h := healthOf(s, &s.Clusters[0], nil); !h.Healthy {
		t.Errorf("the cluster is not healthy: %v", h.Problems)
	}
}
