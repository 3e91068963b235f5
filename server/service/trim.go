package service

import (
	"slices"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/store"
)

// Only the leader knows which messages subscribers hold, so it chooses what an overfull durable discards: see store/limits_discard.go.
// It chooses after it has served the subscribers, and withdraws the chosen messages at once. So no subscriber holds one when the Trim is applied.

// noteOverfull makes the leader look at the limits of durables, also of those without a subscriber.
func (s *Core) noteOverfull(durables []uint64) {
	for _, id := range durables {
		if t, err := s.dispatchOf(id); err == nil {
			s.markReady(t)
		}
	}
}

// trim discards the waiting messages of a durable that pass its limits.
func (s *Core) trim(t *durableDispatch, now cluster.Now) {
	d, ok := s.Machine.Durable(t.id)
	if !ok || t.failing.trimmed >= store.TrimPiece || !s.Machine.Overfull(d) {
		return
	}
	if t.announcement.pending || t.d.AwaitsWatermark() { // a subscriber takes its part of the excess after the next entry
		return
	}
	uncertain := s.uncertain(t, d, now)
	spared := t.d.Taken(uncertain+1, []Range{{Last: uncertain}})
	for excess := range slices.Chunk(s.Machine.Excess(d, spared), maxRanges) {
		var n uint64
		for _, r := range excess {
			n += uint64(r.Last-r.First) + 1
			t.d.Withdraw(r.First, r.Last)
		}
		t.failing.trimmed += n
		applied := func(store.Result) { t.failing.trimmed -= n }
		s.enqueue(store.AppendTrim(nil, t.id, excess), issued{durable: t, settled: excess, then: applied})
	}
}
