package realm

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// eastAndWest returns a definition in which two clusters have these stores.
func eastAndWest(t *testing.T, east, west string) *Realm {
	t.Helper()
	return parsed(t, fmt.Sprintf(`realm: r
clusters:
  - {name: east, services: [{name: e, server: s}], stores: [%s]}
  - {name: west, durability: async, services: [{name: w, server: s}], stores: [%s]}
`, east, west)).Split()
}

func TestStoreMovesToAnotherCluster(t *testing.T) {
	const (
		orders = "{name: orders, durables: [{name: d, type: standard}]}"
		failed = "{name: failed}"
		work   = "{name: work, durables: [{name: d, type: shared, max_deliveries: 1, dead_letter: failed}]}"
		moved  = "update clusters[west].stores[%s]: cluster: east -> west, durability: sync -> async"
	)
	memory := strings.Replace(orders, "durables", "durability: memory, durables", 1)
	for name, tc := range map[string]struct {
		before, east, west string
		changes            []string
		deletions          []Deletion
		problem            string
	}{
		"alone":        {before: orders, west: orders, changes: []string{fmt.Sprintf(moved, "orders")}},
		"in its class": {before: memory, west: memory, changes: []string{"update clusters[west].stores[orders]: cluster: east -> west"}},
		"with its dead letters": {
			before: work + "," + failed, west: work + "," + failed,
			changes: []string{fmt.Sprintf(moved, "work"), fmt.Sprintf(moved, "failed")},
		},
		"without a durable": {
			before: memory, west: "{name: orders}",
			deletions: []Deletion{{Path: "clusters[west].stores[orders].durables[d]", Cluster: "east/memory", Store: "orders", Durable: "d"}},
		},
		"without its retention": {
			before: "{name: orders, durability: memory, retention: {messages: 5}}", west: "{name: orders}",
			deletions: []Deletion{{Path: "clusters[west].stores[orders]", Cluster: "east/memory", Store: "orders", Durable: RetentionDurable}},
		},
		"with another type": {before: orders, west: strings.Replace(orders, "standard", "shared", 1), problem: "cannot become shared"},
	} {
		t.Run(name, func(t *testing.T) {
			old, next := eastAndWest(t, tc.before, ""), eastAndWest(t, tc.east, tc.west)
			next = Keeping(old, next)
			for _, m := range StoreMoves(old, next) {
				if next.Cluster(m.From) == nil {
					t.Errorf("store %s loses its source %s", m.Store, m.From)
				}
			}
			if !ChangesClusters(old, next) || len(StoreMoves(WithoutLeavers(old, next), next)) > 0 {
				t.Errorf("the moves are %v", StoreMoves(old, next))
			}
			if got := textsOf(Diff(old, next), Change.String); tc.changes != nil && !slices.Equal(got, tc.changes) {
				t.Errorf("got  %q\nwant %q", got, tc.changes)
			}
			if got := Deletions(old, next); !slices.Equal(got, tc.deletions) {
				t.Errorf("deletions %+v, want %+v", got, tc.deletions)
			}
			if got := CheckResize(old, next); (len(got) > 0) != (tc.problem != "") || !strings.Contains(fmt.Sprint(got), tc.problem) {
				t.Errorf("problems %v, want %q", got, tc.problem)
			}
		})
	}
}
