package store

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/perdure/perdure/message"
)

// An index that is loaded in any order, overwritten and emptied has the ids of a map, and takes little more than their bytes.
func TestIDIndexAgreesWithModel(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var x idIndex
	model, top := map[message.ID]bool{}, message.ID(5000)
	for round := range 60 {
		ids := slices.Sorted(maps.Keys(model))
		for range 500 {
			id := message.ID(1 + rng.IntN(5000))
			if round >= 10 && len(ids) > 0 {
				id = ids[len(ids)-1-rng.IntN(1+rng.IntN(len(ids)))]
				x.remove(id)
				delete(model, id)
				top++
				id = top
			}
			if round < 30 {
				x.add(keyRef{id, ^uint64(id)})
				model[id] = true
			}
		}
		want, from := slices.Sorted(maps.Keys(model)), message.ID(rng.IntN(int(top)))
		var got []message.ID
		x.ascend(from, func(r keyRef) bool {
			got = append(got, r.id)
			return r.hash == ^uint64(r.id)
		})
		if at, _ := slices.BinarySearch(want, from); x.len != len(want) || !slices.Equal(got, want[at:]) {
			t.Fatalf("round %d: %d ids, and %d from %d on; want %d and %d", round, x.len, len(got), from, len(want), len(want)-at)
		}
		memory := 0
		for _, run := range treeOf(&x.runs).Values() {
			memory += 56 + 16*cap(run.refs)
		}
		if memory > 32*x.len+3000 {
			t.Fatalf("round %d: %d ids take %d bytes", round, x.len, memory)
		}
	}
}
