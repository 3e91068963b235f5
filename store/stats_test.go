package store

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
)

// storesWith deploys stores with these ids. Each has as many durables as its id says.
func (r *rig) storesWith(ids ...uint64) {
	r.t.Helper()
	d := &statepb.Deploy{Revision: r.m.revision + 1}
	for _, id := range ids {
		s := &statepb.Store{Id: id, Name: fmt.Sprint("s", id)}
		for i := range id {
			s.Durables = append(s.Durables, standard(100*(i+1)+id, fmt.Sprint("d", i)))
		}
		d.Stores = append(d.Stores, s)
	}
	r.want(OK, AppendDeploy(nil, d))
}

// A survey in pieces of any size gives what Stats gives, and no piece is larger than asked for.
func TestSurveyInPieces(t *testing.T) {
	r := newRig(t)
	r.storesWith(1, 2, 7, 9)
	r.want(OK, AppendPublish(nil, 7, r.want(OK, AppendOpenSession(nil, 7, 0, 0)).Session, 1, 1, plainBatch(t, 1, 3)))
	r.want(OK, AppendSettle(nil, 107, []Range{{1, 2}}))
	for most := 1; most < 25; most++ {
		var v Survey
		for complete := false; !complete; {
			n := -len(v.Stores)
			complete = r.m.Survey(&v, most, func(*DurableStats) { n++ })
			if n += len(v.Stores); n > most || n == 0 {
				t.Fatalf("a piece of at most %d has %d stores and durables", most, n)
			}
		}
		if want := r.m.Stats(); !reflect.DeepEqual(v.Stores, want) {
			t.Fatalf("pieces of %d give %+v, want %+v", most, v.Stores, want)
		}
	}
}

func TestSurveyContinuesAfterDeletedStore(t *testing.T) {
	r := newRig(t)
	r.storesWith(1, 7, 9)
	var v Survey
	r.m.Survey(&v, 5, func(*DurableStats) {})
	r.storesWith(2, 9)
	r.m.Survey(&v, 100, func(*DurableStats) {})
	var got []string
	for _, s := range v.Stores {
		got = append(got, fmt.Sprint(s.Name, ":", len(s.Durables)))
	}
	if want := []string{"s1:1", "s7:2", "s9:9"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestStoresAreFoundAfterChanges(t *testing.T) {
	r := newRig(t)
	for _, ids := range [][]uint64{{1, 2}, {2}, {2, 3}, {}} {
		r.storesWith(ids...)
		for id := uint64(1); id <= 3; id++ {
			s, ok := r.m.StoreByName(fmt.Sprint("s", id))
			var durables uint64
			r.m.Durables(id, func(Durable) bool { durables++; return true })
			if ok != slices.Contains(ids, id) || ok && (s.ID() != id || durables != id) || !ok && durables > 0 {
				t.Errorf("stores %v: store %d is found: %v, with %d durables", ids, id, ok, durables)
			}
		}
	}
}
