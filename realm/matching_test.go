package realm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/perdure/perdure/message"
)

// ranged returns a realm whose store has so many durables and pairs. Each takes 10 steps.
func ranged(durables, pairs int) *Realm {
	const matcher = `{"kind":"sale","n":{"min":1}}`
	link := Link{From: []string{"orders"}, To: slices.Repeat([]string{"copy"}, pairs)}
	link.Matcher = matcher
	s := Store{Name: "orders", Durables: slices.Repeat([]Durable{{Matcher: matcher}}, durables)}
	return &Realm{Clusters: []Cluster{{Name: "main", Stores: []Store{s, {Name: "copy"}}}}, Links: []Link{link}}
}

func TestCheckMatching(t *testing.T) {
	for name, c := range map[string]struct {
		old, next        *Realm
		present          int // steps
		refused, warning string
	}{
		"at the budget":         {old: ranged(1, 0), next: ranged(999, 1), present: 10},
		"a durable too many":    {old: ranged(999, 1), next: ranged(1000, 1), refused: "10010 steps"},
		"a pair too many":       {old: ranged(999, 1), next: ranged(999, 2), refused: "10010 steps"},
		"as before":             {old: ranged(1002, 0), next: ranged(1002, 0), warning: "10020 steps"},
		"fewer than before":     {old: ranged(1002, 0), next: ranged(1001, 0), warning: "10010 steps"},
		"a first definition":    {next: ranged(1001, 0), warning: "10010 steps"},
		"dynamic durables":      {old: ranged(1, 0), next: ranged(1, 0), present: 20000, warning: "subscribers have created"},
		"dynamic and new, both": {old: ranged(1, 0), next: ranged(2, 0), present: 9995, warning: "10005 steps"},
	} {
		refused, warned := CheckMatching(c.old, c.next, map[string]message.Cost{"orders": {Steps: c.present}})
		for want, got := range map[*string][]Problem{&c.refused: refused, &c.warning: warned} {
			if len(got) != min(len(*want), 1) || len(got) == 1 && (got[0].Path != "clusters[0].stores[0]" || !strings.Contains(got[0].Message, *want)) {
				t.Errorf("%s: %v, want %q", name, got, *want)
			}
		}
	}
}

func TestMemoryOfMatchersAddsUpInACluster(t *testing.T) {
	r, present := &Realm{Clusters: []Cluster{{Name: "main"}}}, map[string]message.Cost{}
	for i := range 5 {
		name := fmt.Sprint("s", i)
		r.Clusters[0].Stores, present[name] = append(r.Clusters[0].Stores, Store{Name: name}), message.Cost{Steps: 9000, Bytes: 60 << 20}
	}
	if refused, warned := CheckMatching(r, r, present); len(refused) > 0 || len(warned) != 1 || !strings.Contains(warned[0].Message, "300 MiB") {
		t.Errorf("%v, and %v", refused, warned)
	}
}
