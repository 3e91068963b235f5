package store

import (
	"math/rand/v2"
	"testing"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// readable returns the ids that a reader of the whole store gets.
func (r *rig) readable() map[message.ID]bool {
	ids := map[message.ID]bool{}
	found, _ := r.m.Browse(Reading{Store: 1, Until: r.m.store(1).last()}, 1000)
	for _, f := range found {
		for _, run := range f.Runs {
			for id := run.First; id <= run.Last; id++ {
				ids[id] = true
			}
		}
	}
	return ids
}

// PutsFrom lies above each lost message, and no higher than it must.
func TestPutsFromAgreesWithAModel(t *testing.T) {
	for seed := range uint64(20) {
		r, rng := newRig(t), rand.New(rand.NewPCG(seed, 2))
		r.want(OK, AppendRaise(nil, LevelSafe))
		durables := []*statepb.Durable{keyedDurable(firstMap, "stock", durable.KindMap), standard(10, "one"), standard(11, "two")}
		r.define(&statepb.Store{}, &statepb.StoreRules{IndependentMaps: true}, durables...)
		want := r.want(OK, putInto(firstMap, keyBatch(t, 1, "a"))).First
		published := map[message.ID]bool{}
		for step := range 120 {
			if step%40 == 39 { // delete a queue
				durables = durables[:max(1, len(durables)-1)]
				r.define(&statepb.Store{}, &statepb.StoreRules{IndependentMaps: true}, durables...)
			}
			switch rng.IntN(5) {
			case 0:
				r.want(OK, putInto(firstMap, keyBatch(t, step, "a", "b")))
			case 1:
				r.want(OK, AppendTransact(nil, 0, 0, 0, &statepb.Transact{Removes: []*statepb.RemoveKeys{{Durable: firstMap, Keys: []string{"a"}}}}))
			case 2:
				first := r.want(OK, putInto(0, keyBatch(t, step, "a", "b", "c"))).First
				published[first], published[first+1], published[first+2] = true, true, true
			default:
				first := 1 + rng.Uint64N(uint64(r.m.store(1).last()))
				settle := &statepb.SettleIn{Durable: 10 + rng.Uint64N(2), Ranges: []uint64{first, first + rng.Uint64N(8)}}
				r.want(OK, AppendTransact(nil, 0, 0, 0, &statepb.Transact{Settles: []*statepb.SettleIn{settle}}))
			}
			readable := r.readable()
			for id := message.ID(1); id <= r.m.store(1).last(); id++ {
				if readable[id] && !published[id] {
					t.Fatalf("seed %d, step %d: a reader gets the put %v", seed, step, id)
				}
				if published[id] && !readable[id] {
					want = max(want, id+1)
				}
			}
			if got := r.m.PutsFrom(Store{r.m.store(1)}); got != want {
				t.Fatalf("seed %d, step %d: PutsFrom is %v, want %v", seed, step, got, want)
			}
		}
		if again := r.restarted(); again.store(1).putsFrom() != want || again.Hash() != r.m.Hash() {
			t.Errorf("seed %d: PutsFrom is %v after a restart, want %v", seed, again.store(1).putsFrom(), want)
		}
	}
}

// Nothing tells the earlier puts from lost messages.
func TestPutsFromBeginsWithItsLevel(t *testing.T) {
	r := newRig(t)
	r.want(OK, AppendRaise(nil, LevelSafe-1))
	r.defineMaps(1, true)
	old := r.want(OK, putInto(firstMap, keyBatch(t, 1, "a"))).First
	if got := r.m.PutsFrom(Store{r.m.store(1)}); got != 0 || r.m.store(1).extensions().unwanted.there {
		t.Fatalf("below the level, PutsFrom is %v, or has a page", got)
	}
	r.want(OK, AppendRaise(nil, LevelSafe))
	for range 3 {
		if got := r.m.PutsFrom(Store{r.m.store(1)}); got != old+1 || r.readable()[old] {
			t.Fatalf("PutsFrom is %v, want %v; or a reader gets the old put", got, old+1)
		}
		r.want(OK, putInto(firstMap, keyBatch(t, 1, "b")))
	}
}
