package store

import (
	"slices"
	"testing"
)

func TestPositions(t *testing.T) {
	var p positions
	for _, want := range [][]int{{0}, {63, 64}, {1, 2, 3, 127, 128, 100_000}, nil} {
		for _, at := range want {
			p.add(at)
		}
		if got := appendPositions(nil, &p, 0); !slices.Equal(got, want) || p.count != len(want) {
			t.Errorf("the set of %v has %d positions: %v", want, p.count, got)
		}
		p.clear()
	}
}
