package service

import (
	"errors"
	"fmt"
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/durable/dispatch"
)

// durableDispatch is the dispatch of one durable. dispatchOf creates it when the leader first needs it.
// It ends with the [dispatchState], or earlier in dropDurable.
type durableDispatch struct {
	id       uint64
	standard bool
	d        *dispatch.Dispatcher
	source   dispatch.Source
	rules    dispatch.Rules // that d follows
	revision uint64         // of the definition, when rules.Patience was set
	subs     []uint64       // attached, ascending
	unissued
	standbyQueue
	owners  ownership
	holding holding
	rivals  rivals
	taking  taking
	leasing leasing
	steers  []*steering // that have no answer yet

	announcement announcement

	ranks    int    // how many levels d has; 0 without priorities
	reranked int    // see store.Durable.Reranked
	began    int64  // when a command first needed to know its holders, in the time of dispatch
	newest   uint64 // the newest attachment under this leader
	ordered  bool   // by key
	field    string // that is the key; empty for the messages' own keys
	unread   bool   // its next messages are being read
	failing  failing
	ready    bool
	waits    bool
	delays   bool
	missed   uint64 // messages that were not stored
}

// unissued has the changes of a durable that are not in a command yet.
type unissued struct {
	acks     []Range          // accepted
	compact  int              // length of acks at which they are merged
	releases []Range          // given back
	holds    []hold           // the same, of those that the record delays
	waiters  []waiter         // for the results of acks and releases
	detached []uint64         // attachments to end
	mark     uint64           // watermark to propose; 0 for none
	raises   []dispatch.Raise // the same for priority levels
}

// users returns how many subscribers and workers there are.
func (t *durableDispatch) users() uint64 { return uint64(len(t.subs)) + t.d.Working() }

// ErrNoDurable means that the durable does not exist, or was deleted.
var ErrNoDurable = errors.New("service: no such durable")

func (s *Core) dispatchOf(durable uint64) (*durableDispatch, error) {
	if t := s.durables[durable]; t != nil {
		return t, nil
	}
	src, kind, ok := newSource(s.Machine, durable)
	if !ok {
		return nil, fmt.Errorf("%w: %d", ErrNoDurable, durable)
	}
	t := &durableDispatch{id: durable, standard: kind == dispatch.Standard, d: dispatch.New(kind, src), source: src}
	s.follow(t)
	s.order(t)
	s.withhold(t)
	s.restoreLeases(t)
	s.durables[durable] = t
	return t, nil
}

// removed ends the subscriptions of a deleted durable.
func (s *Core) removed(id uint64) {
	s.watchers.wake(id)
	t := s.durables[id]
	if t == nil {
		return
	}
	for _, sub := range slices.Clone(t.subs) {
		s.end(sub, perdurepb.Reason_REASON_DURABLE_DELETED)
	}
	t.endStreams(perdurepb.Reason_REASON_DURABLE_DELETED)
	for _, w := range s.dropDurable(t) {
		w.done(w.owner, false) // the messages cannot be redelivered any more, so they count as settled
	}
}

// restartDurable ends the subscriptions of a durable that was rewound or sealed, or whose id has changed, in
// the same way as a change of leader does: settlements that were not applied before are lost.
func (s *Core) restartDurable(id uint64) {
	t := s.durables[id]
	if t == nil {
		return
	}
	var waiters []waiter
	on := s.issued.All()
	for i := range on {
		if on[i].durable == t {
			waiters = append(waiters, on[i].waiters...)
			on[i] = issued{outdated: id}
			s.outdated[id]++
		}
	}
	for _, w := range append(waiters, s.dropDurable(t)...) {
		w.done(w.owner, true)
	}
	t.endStreams(perdurepb.Reason_REASON_NOT_LEADER)
	for _, id := range t.subs {
		sub := s.subs[id]
		delete(s.subs, id)
		sub.Ended(perdurepb.Reason_REASON_NOT_LEADER)
	}
}

// caughtUp notes that a command of the earlier dispatch of a durable was applied. The next dispatch
// does not learn what such commands change, so it hands out nothing before the last one. A new
// leader waits for the commands of earlier terms in the same way.
func (s *Core) caughtUp(durable uint64) {
	s.outdated[durable]--
	if s.outdated[durable] > 0 {
		return
	}
	delete(s.outdated, durable)
	s.scannedRevision = 0
	if t := s.durables[durable]; t != nil {
		s.restoreLeases(t)
		s.markReady(t)
	}
}

// dropDurable ends the dispatch of a durable. It returns the waiters whose settlements were
// not proposed yet.
func (s *Core) dropDurable(t *durableDispatch) []waiter {
	delete(s.durables, t.id)
	t.d.Close()
	s.scannedRevision = 0
	s.delayed = slices.DeleteFunc(s.delayed, func(o *durableDispatch) bool { return o == t })
	s.queued = slices.DeleteFunc(s.queued, func(q queued) bool { return q.durable == t })
	waiters := t.waiters
	t.unissued, t.leasing, t.announcement = unissued{}, leasing{}, announcement{} // t may still be in s.waiting, and must issue nothing
	return waiters
}

// endStreams ends the streams of the standbys and the takers.
func (t *durableDispatch) endStreams(why perdurepb.Reason) {
	t.standbyQueue.endStreams(why)
	t.taking.endStreams(why)
}
