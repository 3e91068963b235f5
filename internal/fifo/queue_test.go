package fifo

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestFifoKeepsOrderAndBoundsItsMemory(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var q Queue[*int]
	var model []*int
	for i := range 100_000 {
		if rng.IntN(2) == 0 && len(model) < 100 {
			q.Push(&i)
			model = append(model, &i)
		} else if len(model) > 0 {
			if got := q.Pop(); got != model[0] {
				t.Fatalf("step %d: popped %d, want %d", i, *got, *model[0])
			}
			model = model[1:]
		}
		if q.Len() != len(model) || !slices.Equal(q.All(), model) {
			t.Fatalf("step %d: %d items, want %d", i, q.Len(), len(model))
		}
	}
	if cap(q.items) > 512 {
		t.Errorf("room for %d items, there were at most 100", cap(q.items))
	}
	for _, p := range q.items[:q.head] {
		if p != nil {
			t.Fatal("what was popped is still referred to")
		}
	}
}

func TestFifoDoesNotAllocateInSteadyState(t *testing.T) {
	var q Queue[int]
	n := testing.AllocsPerRun(1000, func() {
		for i := range 10 {
			q.Push(i)
		}
		for range 9 {
			q.Pop()
		}
		if q.Len() > 50 {
			for q.Len() > 0 {
				q.Pop()
			}
		}
	})
	if n > 0 {
		t.Errorf("%v allocations", n)
	}
}
