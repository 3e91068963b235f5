package client

import "testing"

func TestConfirmedCountsWhatIsCut(t *testing.T) {
	var c confirmed
	const batches = 3 * maxRuns
	for i := range uint64(batches) {
		c.add(10*i+1, 3) // other publishers have the ids between them
	}
	if len(c.runs) > maxRuns {
		t.Fatalf("%d runs", len(c.runs))
	}
	const last = 10*(batches-1) + 3
	for _, step := range []struct {
		fork uint64
		want run
	}{
		{last, run{}},
		{last - 1, run{last, last, 1}},
		{last - 105, run{last - 102, last - 1, 32}},
		{0, run{1, last - 110, 3*batches - 33}},
		{0, run{}},
	} {
		if got := c.cut(step.fork); got != step.want {
			t.Errorf("a fork at %d cuts off %+v, want %+v", step.fork, got, step.want)
		}
	}
}
