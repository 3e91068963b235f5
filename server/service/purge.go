package service

import (
	"cmp"
	"math"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

// PurgeUnheld issues a Purge of one durable that spares the messages that subscribers hold, and the waiting dead letters. The durable hands out
// nothing until it is applied. done gets its result; ok is false if the service has stopped leading before.
func (s *Core) PurgeUnheld(c *statepb.Purge, now cluster.Now, done func(r store.Result, ok bool)) error {
	if !s.led {
		return cluster.ErrNotLeader
	}
	if s.Machine.Suspended() {
		return ErrSuspended
	}
	t, err := s.dispatchOf(c.Durable)
	if err != nil {
		return err
	}
	d, _ := s.Machine.Durable(t.id)
	first, last := max(message.ID(c.First), d.Pending().Floor()), d.Delivered()
	if c.Last != 0 {
		last = min(last, message.ID(c.Last))
	}
	s.markReady(t)
	if d.Pending().Overlaps(first, min(last, s.uncertain(t, d, now))) {
		return ErrHoldersUnknown
	}
	spared := s.waitingLetters(t, d)
	for _, r := range append(t.d.Unheld(first, last, nil), Range{First: last + 1, Last: last + 1}) {
		if first < r.First {
			spared.AddRange(first, uint64(r.First-first))
		}
		first = r.Last + 1
	}
	spared.Runs(message.ID(c.First), message.ID(cmp.Or(c.Last, math.MaxUint64)), func(id message.ID, n uint64) bool {
		c.Spared = append(c.Spared, uint64(id), uint64(id)+n-1)
		return true
	})
	s.beginHalt(t.id)
	var result store.Result
	s.enqueue(store.AppendPurge(nil, c), issued{
		then: func(r store.Result) {
			result = r
			s.endHalt(t.id)
		},
		waiters: []waiter{{done: func(_, lost bool) { done(result, !lost) }}},
	})
	return nil
}
