package client

import (
	"log/slog"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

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

// A stream that opens while a load without loss commits has the epoch from before it, and confirms ids from after it.
func TestIDsFromAfterAForkAreNotLostByIt(t *testing.T) {
	const after = 1<<48 + 1 // the first id of epoch 1
	p := &Publisher{c: &Client{events: &events{wake: newWakeUp()}}}
	p.c.cfg.Log = slog.New(slog.DiscardHandler)
	p.mu.place = storePlace{store: 1, lineage: 7}
	p.mu.confirmed.add(1, 3)
	p.mu.confirmed.add(after, 13)
	forks := []*perdurepb.Fork{{Epoch: 1, LastId: 3}}
	p.reportLoss(&perdurepb.PublishOpened{StoreId: 1, Lineage: 7, Epoch: 1, Forks: forks})
	if told := p.c.events.mu.queue; len(told) > 0 {
		t.Fatalf("the publisher reports %+v", told)
	}
	p.reportLoss(&perdurepb.PublishOpened{StoreId: 1, Lineage: 7, Epoch: 2, Forks: append(forks, &perdurepb.Fork{Epoch: 2, LastId: after + 9})})
	if told := p.c.events.mu.queue; len(told) != 1 || told[0].Lost != 3 {
		t.Errorf("a later fork has cut off 3 messages, and the publisher reports %+v", told)
	}
}
