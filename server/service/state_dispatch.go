package service

import (
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/durable/dispatch"
)

// restartDispatch forgets all dispatch state after a saved state has replaced stores.
// Subscribers and publishers start again. Commands that are still being replicated no
// longer belong to any durable.
func (s *Service) restartDispatch() {
	s.endStreams()
	on := s.issued.All()
	for i := range on {
		id := on[i].outdated
		if on[i].durable != nil {
			id = on[i].durable.id
		}
		if id != 0 {
			s.outdated[id]++
		}
		on[i] = issued{upkeep: on[i].upkeep, advance: on[i].advance, then: on[i].then, outdated: id}
	}
	// Groups and locks continue.
	s.queued = slices.DeleteFunc(s.queued, func(q queued) bool { return q.durable != nil })
	s.urgent = len(s.queued) > 0
	if len(s.Machine.Replays()) > 0 {
		s.OnReplay()
	}
}

// endStreams ends all dispatch and all streams of clients.
func (s *Service) endStreams() {
	var waiters []waiter
	for _, is := range s.issued.All() {
		waiters = append(waiters, is.waiters...)
	}
	for _, id := range sorted(s.durables) {
		waiters = append(waiters, s.durables[id].waiters...)
		s.durables[id].endStreams(perdurepb.Reason_REASON_NOT_LEADER)
	}
	for _, w := range waiters {
		w.done(w.owner, true)
	}
	for _, id := range sorted(s.subs) {
		s.subs[id].Ended(perdurepb.Reason_REASON_NOT_LEADER)
	}
	for _, id := range sorted(s.publishers) {
		s.publishers[id].Ended(perdurepb.Reason_REASON_NOT_LEADER)
	}
	clear(s.durables)
	s.clients, s.pools = dispatch.Clients{}, dispatch.Pools{}
	clear(s.outdated)
	clear(s.subs)
	clear(s.publishers)
	s.ready, s.waiting, s.delayed, s.wasReady, s.unread = nil, nil, nil, nil, nil
	s.failing, s.scannedRevision = nil, 0
	s.ackDue, s.ackUnset, s.urgent = 0, false, false
}

func (s *Service) markReady(t *durableDispatch) {
	if !t.ready {
		t.ready = true
		s.ready = append(s.ready, t)
	}
}

func (s *Service) want(t *durableDispatch, urgent bool) {
	s.urgent = s.urgent || urgent
	if !t.waits {
		t.waits = true
		s.waiting = append(s.waiting, t)
	}
}
