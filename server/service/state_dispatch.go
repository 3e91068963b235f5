package service

import (
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/durable/dispatch"
)

// dispatchState has the fields that last until the term ends, or until a load replaces stores.
//
// After a load, an id may name another message. A subscriber that held message 3 must not acknowledge the loaded message 3.
//
// Invariant: no stream or dispatcher in it is older than the last load. restartDispatch replaces the whole struct, so a
// new field needs no reset. If callers wait in the field, endStreams must answer them.
type dispatchState struct {
	durables   map[uint64]*durableDispatch
	subs       map[uint64]*Subscription
	publishers map[uint64]*Publisher
	clients    dispatch.Clients
	pools      dispatch.Pools
	outdated   map[uint64]int // by durable: commands of its earlier dispatch that are not applied yet
	assigned   []assigned     // deliveries that wait until the log has their group

	scannedRevision uint64 // the revision that scanDurables has seen; 0 for none

	// Work lists. They may name a dispatch that has ended.
	ready    []*durableDispatch // may have something to hand out
	wasReady []*durableDispatch // scratch
	waiting  []*durableDispatch // have commands to issue
	delayed  []*durableDispatch // have messages that a nack delays
	unread   []*durableDispatch // must know the keys of more messages
	failing  []*durableDispatch // have failed messages

	ackDue   int64 // Mono; 0 if no acknowledgement waits
	ackUnset bool  // acknowledgements arrived since the last call of Commands
	urgent   bool  // something must be issued at once
}

func newDispatchState() dispatchState {
	return dispatchState{
		durables:   map[uint64]*durableDispatch{},
		subs:       map[uint64]*Subscription{},
		publishers: map[uint64]*Publisher{},
		outdated:   map[uint64]int{},
	}
}

// restartDispatch forgets all dispatch state after a saved state has replaced stores.
// Subscribers and publishers start again. Commands that are still being replicated no
// longer belong to any durable.
func (s *Core) restartDispatch() {
	s.endStreams()
	s.dispatchState = newDispatchState()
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

// endStreams ends the streams of subscribers, takers and publishers, and tells the waiters that their outcome is unknown.
// The caller then replaces the dispatchState.
func (s *Core) endStreams() {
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
}

func (s *Core) markReady(t *durableDispatch) {
	if !t.ready {
		t.ready = true
		s.ready = append(s.ready, t)
	}
}

func (s *Core) want(t *durableDispatch, urgent bool) {
	s.urgent = s.urgent || urgent
	if !t.waits {
		t.waits = true
		s.waiting = append(s.waiting, t)
	}
}
