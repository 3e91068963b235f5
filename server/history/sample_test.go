package history

import (
	"fmt"
	"testing"
	"time"

	"github.com/perdure/perdure/realm/catalog"
)

var clusters = []catalog.ClusterView{{ID: 1, Name: "main"}, {ID: 2, Name: "other"}}

// reported returns the report of a server with one store.
func reported(store string, v Values, leads ...uint64) *report {
	r := &report{Leads: leads, figures: figures{Total: v, Lag: map[string]uint64{"s2": 4, "down": 900}}}
	r.Stores.consider(&entry{Store: store, Values: v})
	return r
}

func TestTwoLeadersOfAStepAddUp(t *testing.T) {
	leaders := map[uint64]string{1: "s1"}
	s := newSample(time.Time{}, clusters, map[string]*report{
		"s1": reported("orders", Values{Published: 3}, 2), "s2": reported("orders", Values{Published: 4, Pending: 9}, 1),
	}, leaders)
	for _, of := range []Subject{{}, {Cluster: 1, Store: "orders"}} {
		if p := s.point(of); *p.Values != (Values{Published: 7, Pending: 9}) || p.Note != "s2 leads main" || fmt.Sprint(p.Lag) != "map[s2:4]" {
			t.Errorf("%v: %+v %+v", of, p, p.Values)
		}
	}
	if p := s.point(Subject{Cluster: 1, Store: "idle"}); p.Values == nil || *p.Values != (Values{}) {
		t.Errorf("an idle store has %+v", p.Values)
	}
}

func TestClusterWithoutOneLeaderIsUnknown(t *testing.T) {
	for name, leads := range map[string][]uint64{"none": {2}, "two": {1, 2}} {
		reports := map[string]*report{"s1": reported("a", Values{Pending: 1}, leads...), "s2": reported("b", Values{}, leads[:len(leads)-1]...)}
		s := newSample(time.Time{}, clusters, reports, map[uint64]string{})
		if s.point(Subject{}).Values != nil || s.point(Subject{Cluster: 1, Store: "b"}).Values != nil || s.point(Subject{Cluster: 2, Store: "a"}).Values == nil {
			t.Errorf("%s: %+v", name, s)
		}
	}
}

func TestSampleKeepsOnlyTheBusiest(t *testing.T) {
	reports := map[string]*report{"s1": {Leads: []uint64{1}}, "s2": {Leads: []uint64{2}}}
	for i := range 10_000 {
		n := i * 7919 % 10_000
		reports[fmt.Sprint("s", 1+n%2)].Stores.consider(&entry{Store: fmt.Sprint(n), Values: Values{Pending: float32(n)}})
	}
	s := newSample(time.Time{}, clusters, reports, map[uint64]string{})
	if n := cap(s.Stores.Entries); n > mostListed+mostListed/4 {
		t.Errorf("room for %d stores", n)
	}
	for n := range 10_000 {
		// A store that is left out is unknown, not idle.
		if v := s.point(Subject{Cluster: 1, Store: fmt.Sprint(n)}).Values; (v != nil) != (n >= 10_000-mostListed) {
			t.Fatalf("store %d has %+v", n, v)
		}
	}
}

func TestHistoryKeepsAnHour(t *testing.T) {
	h, began := &History{}, time.Unix(1e9, 0)
	for i := range 1000 {
		h.set(h.samples(), []*sample{{Time: began.Add(time.Duration(i) * Step)}})
	}
	all, end := h.Points(Subject{}, time.Time{}), began.Add(999*Step)
	if len(all) != 360 || !all[359].Time.Equal(end) || len(h.Points(Subject{}, end.Add(-Step))) != 2 {
		t.Errorf("%d points from %v on", len(all), all[0].Time)
	}
}
