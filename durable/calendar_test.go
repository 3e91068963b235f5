package durable

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/perdure/perdure/message"
)

// Random times and ids leave the calendar when their time has come, also after its pages were
// saved and loaded.
func TestCalendarAgreesWithModel(t *testing.T) {
	for seed := range uint64(20) {
		rng := rand.New(rand.NewPCG(seed, 3))
		c, saved := new(Calendar), map[uint64][]byte{}
		model := map[message.ID]int64{} // an id has one time here
		now, next := int64(1e9), message.ID(1)
		for step := range 300 {
			switch rng.IntN(4) {
			case 0, 1:
				first := next + message.ID(rng.IntN(3))
				last := first + message.ID(rng.IntN(5))
				next = last + 1
				at := c.Add(now+rng.Int64N(20e9), first, last)
				for id := first; id <= last; id++ {
					model[id] = at
				}
			case 2:
				now += rng.Int64N(3e9)
				for _, r := range c.Take(now, 1+rng.IntN(20), nil) {
					for id := r.First; id <= r.Last; id++ {
						if at, ok := model[id]; !ok || at > now {
							t.Fatalf("seed %d, step %d: %v comes at %d, want %d", seed, step, id, now, at)
						}
						delete(model, id)
					}
				}
			case 3:
				if rng.IntN(5) == 0 {
					floor := next - min(next, 20)
					c.Sweep(func(r Range) bool { return r.Last >= floor })
					c.Each(func(r Range) {
						if r.Last < floor {
							t.Fatalf("%v is there after a sweep", r)
						}
					})
					left := map[message.ID]bool{}
					c.Each(func(r Range) {
						for id := r.First; id <= r.Last; id++ {
							left[id] = true
						}
					})
					maps.DeleteFunc(model, func(id message.ID, _ int64) bool { return id < floor && !left[id] })
				}
				if rng.IntN(5) == 0 {
					var keep Pending
					for id := message.ID(1); id < next; id++ {
						if rng.IntN(4) > 0 {
							keep.AddRange(id, 1)
						}
					}
					c.Keep(&keep)
					maps.DeleteFunc(model, func(id message.ID, _ int64) bool { return !keep.Contains(id) })
				}
				c.Tracker().Changed(1, 2, c, nil, func(key, value []byte) {
					_, _, page, _ := ParseKey(key)
					if delete(saved, page); value != nil {
						saved[page] = slices.Clone(value)
					}
				})
				loaded := new(Calendar)
				for page, value := range saved {
					if err := loaded.LoadPage(page, value); err != nil {
						t.Fatal(err)
					}
				}
				want, _ := c.Tracker().Hash(1, 2, c, nil)
				if got, _ := loaded.Tracker().Hash(1, 2, loaded, nil); got != want {
					t.Fatalf("seed %d, step %d: the calendar changes when it is loaded", seed, step)
				}
				c = loaded
			}
			if at, ok := c.Next(); ok != (len(model) > 0) || ok && at != slices.Min(slices.Collect(maps.Values(model))) {
				t.Fatalf("seed %d, step %d: next is %d, %v; %d ids wait", seed, step, at, ok, len(model))
			}
		}
	}
}

func TestDamagedCalendarPages(t *testing.T) {
	for _, value := range [][]byte{nil, {0, 0}, {1}, {1, 0x80}, {1, 0, 0, 0}, {0x80, 0, 1}} {
		if new(Calendar).LoadPage(7, value) == nil {
			t.Errorf("%x is accepted", value)
		}
	}
	if new(Calendar).LoadPage(0, []byte{1}) == nil {
		t.Error("page 0 with a wrong number is accepted")
	}
}

func TestPendingAt(t *testing.T) {
	var p Pending
	p.AddRange(5, 10)          // a list
	p.AddRange(100_000, 9_000) // pages and bitmaps
	for id := message.ID(300_000); id < 309_000; id += 3 {
		p.AddRange(id, 1)
	}
	n := uint64(0)
	p.Runs(0, ^message.ID(0), func(first message.ID, k uint64) bool {
		for i := range k {
			if got := p.At(n); got != first+message.ID(i) {
				t.Fatalf("At(%d) is %v, want %v", n, got, first+message.ID(i))
			}
			n++
		}
		return true
	})
}

// Random times cost as little with a large calendar as with a small one.
func BenchmarkCalendarAdd(b *testing.B) {
	rng, c := rand.New(rand.NewPCG(1, 1)), new(Calendar)
	for i := range 1_000_000 {
		c.Add(rng.Int64N(365*24*3600e9), message.ID(2*i+1), message.ID(2*i+1))
	}
	id := message.ID(3_000_000)
	for b.Loop() {
		id += 2
		c.Add(rng.Int64N(365*24*3600e9), id, id)
	}
}
