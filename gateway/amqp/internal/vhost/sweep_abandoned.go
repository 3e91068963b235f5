package vhost

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/perdure/perdure/internal/amqp/topology"
)

// abandonedGrace is how long an abandoned queue or exchange stays.
// A client that has waited for the removal of its former gateway finishes its recovery meanwhile.
const abandonedGrace = 5 * time.Second

// clearAbandoned deletes the queues and exchanges to which no client has returned. round is the time since the last call.
func (s *sweeper) clearAbandoned(round time.Duration) error {
	var queues []*topology.Queue
	var exchanges []*topology.Exchange
	s.View(func(t *topology.Topology) { queues, exchanges = t.Abandoned() })
	ages := map[string]time.Duration{}
	var due []func() error
	age := func(id string, end func() error) {
		ages[id] = s.abandoned[id] + round
		if ages[id] > abandonedGrace {
			due = append(due, end)
		}
	}
	for _, q := range queues {
		age(q.ID, func() error { return s.clearQueue(q) })
	}
	for _, x := range exchanges {
		age(x.ID, func() error { return s.Change(func(e *topology.Editor) error { return e.ClearExchange(x.ID) }) })
	}
	s.abandoned = ages
	for part := range slices.Chunk(due, deletions) { // changes that wait together share a transaction
		errs := make([]error, len(part))
		var all sync.WaitGroup
		for i, end := range part {
			all.Go(func() { errs[i] = end() })
		}
		all.Wait()
		if err := errors.Join(errs...); err != nil {
			return err
		}
	}
	return nil
}

// clearQueue deletes a durable queue only as if-empty does: the store decides, in the sweeper's next round.
func (h *Host) clearQueue(q *topology.Queue) error {
	var unless int64
	if q.Durable {
		d, err := h.durable(q)
		if err != nil {
			return err
		}
		if d.Pending == 0 {
			unless = int64(d.Matched) + 1
		}
	}
	return h.Change(func(e *topology.Editor) error { return e.ClearQueue(q.ID, unless) })
}
