package store

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// A set that grows and shrinks has the members of a map, in order, and takes little more than their bytes.
func TestPackedSetAgreesWithModel(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var s packedSet
	model := map[string]bool{}
	member := func() string {
		n := rng.IntN(4000)
		if n%50 == 1 {
			return "member-0000"[:n%12] // some are the beginning of others
		}
		if n%200 == 0 {
			return fmt.Sprintf("member-%08d", n) + strings.Repeat("x", n) // some are larger than a chunk
		}
		return fmt.Sprintf("member-%08d", n)
	}
	for round := range 30 {
		for range 1000 {
			if x := member(); rng.IntN(10) < 9*(1-round/10%2) {
				s.add(x)
				model[x] = true
			} else {
				s.remove(x)
				delete(model, x)
			}
		}
		want, from := slices.Sorted(maps.Keys(model)), member()
		var got []string
		s.ascend(from, func(x []byte) bool {
			got = append(got, string(x))
			return true
		})
		if at, _ := slices.BinarySearch(want, from); s.len != len(want) || !slices.Equal(got, want[at:]) {
			t.Fatalf("round %d: %d members, and %d from %.20s on; want %d and %d", round, s.len, len(got), from, len(want), len(want)-at)
		}
		memory := 0
		for _, r := range chunksOf(&s).Items() {
			memory += 100 + cap(r.chunk.data)
		}
		if bytes := len(strings.Join(want, " ")); memory > 2*bytes {
			t.Fatalf("round %d: %d bytes take %d", round, bytes, memory)
		}
	}
}
