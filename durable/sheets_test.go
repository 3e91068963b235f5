package durable

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/perdure/perdure/message"
)

// A calendar that changes from days to sheets gives its ids in the order of one that has only days.
// One that is loaded again and again has the same pages as one that is not.
func TestSheetsAgreeWithDays(t *testing.T) {
	ids := func(runs []Range) (list []message.ID) {
		for _, r := range runs {
			for id := r.First; id <= r.Last; id++ {
				list = append(list, id)
			}
		}
		return list
	}
	rng := rand.New(rand.NewPCG(1, 2))
	days, steady, loaded := new(Calendar), new(Calendar), new(Calendar)
	saved := map[uint64][]byte{}
	now, next := int64(1e9), message.ID(1)
	var gone Pending
	for step := range 300 {
		for range rng.IntN(100) {
			at, first := now+rng.Int64N(int64(1+step%40)*1e9), next+message.ID(rng.IntN(2))
			next = first + 1 + message.ID(rng.IntN(3))
			add := (*Calendar).Append
			if step < 20 {
				add = (*Calendar).Add
			}
			if want := days.Add(at, first, next-1); add(steady, at, first, next-1) != want || add(loaded, at, first, next-1) != want {
				t.Fatalf("step %d: the times differ", step)
			}
		}
		if step%10 == 9 {
			r := Range{next - min(next-1, 1500), next - min(next-1, 500)}
			gone.AddRange(r.First, uint64(r.Last-r.First)+1)
			needed := func(r Range) bool { return gone.Count(r.First, r.Last) <= uint64(r.Last-r.First) }
			steady.Discard(r, needed)
			loaded.Discard(r, needed)
		}
		now += rng.Int64N(1e9)
		want, got := ids(days.Take(now, 1<<30, nil)), ids(steady.Take(now, 1<<30, nil))
		if !slices.Equal(got, ids(loaded.Take(now, 1<<30, nil))) || !slices.Equal(slices.DeleteFunc(got, gone.Contains), slices.DeleteFunc(want, gone.Contains)) {
			t.Fatalf("step %d: the ids differ", step)
		}
		loaded.Tracker().Changed(1, 2, loaded, nil, func(key, value []byte) {
			if _, _, page, _ := ParseKey(key); value == nil {
				delete(saved, page)
			} else {
				saved[page] = value
			}
		})
		loaded = new(Calendar)
		for page, value := range saved {
			if err := loaded.LoadPage(page, value); err != nil {
				t.Fatal(err)
			}
		}
		a, _ := steady.Tracker().Hash(1, 2, steady, nil)
		if b, _ := loaded.Tracker().Hash(1, 2, loaded, nil); a != b || loaded.Len() != steady.Len() {
			t.Fatalf("step %d: the pages differ", step)
		}
	}
}

func TestDamagedSheetsAreRefused(t *testing.T) {
	for _, value := range [][]byte{{}, {1, 1}, {0, 1, 0}, {1, 0, 0}, {1, 5, 0, 0, 5, 0}, {1, 5, 0x80}} {
		if err := new(Calendar).LoadPage(firstSheet, value); !errors.Is(err, ErrPage) {
			t.Errorf("% x: %v", value, err)
		}
	}
}

func TestFineTimes(t *testing.T) {
	c, loaded := new(Calendar), new(Calendar)
	c.Add(CalendarStep, 1, 1)
	c.Append(1, 2, 2)
	for i, at := range []int64{CalendarStep + 1, 2*FineStep + 1, 3 * FineStep, 1} {
		id := message.ID(3 + i)
		if got, want := c.AppendFine(at, id, id), (at+FineStep-1)/FineStep*FineStep; got != want {
			t.Errorf("time %d becomes %d, want %d", at, got, want)
		}
	}
	c.Pages(func(page uint64) {
		value, _ := c.AppendPage(nil, page)
		if err := loaded.LoadPage(page, value); err != nil {
			t.Fatal(err)
		}
	})
	for _, step := range []struct {
		now  int64
		want []Range
	}{
		{FineStep - 1, nil}, {FineStep, []Range{{6, 6}}}, {CalendarStep - 1, []Range{{4, 5}}},
		{CalendarStep, []Range{{1, 1}, {2, 2}}}, {CalendarStep + FineStep, []Range{{3, 3}}},
	} {
		if got := loaded.Take(step.now, 9, nil); !slices.Equal(got, step.want) {
			t.Errorf("at %d: %v, want %v", step.now, got, step.want)
		}
	}
}
