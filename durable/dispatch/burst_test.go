package dispatch

import (
	"slices"
	"testing"
)

func TestBursts(t *testing.T) {
	for name, c := range map[string]struct {
		bursts [2]uint32
		credit uint64
		gap    int64 // between two messages
		want   []uint64
	}{
		"subscribers that say nothing take turns": {[2]uint32{0, 0}, 100, 1, []uint64{1, 2, 1, 2, 1, 2, 1, 2}},
		"slow subscribers take turns":             {[2]uint32{1, 1}, 100, 1, []uint64{1, 2, 1, 2, 1, 2, 1, 2}},
		"quick subscribers get bursts":            {[2]uint32{3, 3}, 100, 1, []uint64{1, 1, 1, 2, 2, 2, 1, 1}},
		"the other one catches up":                {[2]uint32{3, 1}, 100, 1, []uint64{1, 1, 1, 2, 2, 2, 1, 1}},
		"a burst ends with its time":              {[2]uint32{64, 64}, 100, burstTime / 2, []uint64{1, 1, 2, 2, 1, 1, 2, 2}},
		"a burst takes half of the credit":        {[2]uint32{64, 64}, 4, 1, []uint64{1, 1, 2, 2, 1, 1, 2, 2}},
	} {
		src := &stretch{low: 1, batch: 1, bytes: 128}
		d := New(Shared, src)
		for i, burst := range c.bursts {
			if err := d.Attach(uint64(i+1), Credit{c.credit, 1 << 20}); err != nil {
				t.Fatal(err)
			}
			d.SetBurst(uint64(i+1), burst)
		}
		var got []uint64
		for i := range int64(8) {
			src.publish(d)
			for _, o := range d.Next(1+i*c.gap, nil) {
				got = append(got, o.Sub)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: messages went to %v, want %v", name, got, c.want)
		}
	}
}

func TestABurstEndsWithItsSubscriber(t *testing.T) {
	turns := newTurn(Shared, 2, 1)
	turns.d.SetBurst(1, 64)
	turns.run()
	turns.d.Detach(1, nil)
	if turns.run(); len(turns.out) != 1 || turns.out[0].Sub != 2 {
		t.Fatalf("deliveries %v", turns.out)
	}
}
