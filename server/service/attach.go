package service

import (
	"errors"
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/durable/dispatch"
)

// ErrForceClosed means that a newer subscriber has taken over the standard durable.
var ErrForceClosed = errors.New("service: a newer subscriber has the durable")

// Attach adds a subscriber with its first credit. On a standard durable it replaces the
// present subscriber, which is told. The caller must have had the attachment applied
// before.
func (s *Core) Attach(sub *Subscription, credit dispatch.Credit) error {
	if !s.led || len(sub.Held) > 0 && s.outdated[sub.Durable] > 0 { // only the complete record tells which deliveries have ended
		return cluster.ErrNotLeader
	}
	if s.Machine.Suspended() {
		return ErrSuspended
	}
	if !s.active(sub) {
		return ErrNotActive
	}
	t, err := s.dispatchOf(sub.Durable)
	if err != nil {
		return err
	}
	if t.standard {
		// The newer subscriber may have attached and left again already.
		if sub.Attach < t.newest {
			return ErrForceClosed
		}
		t.newest = sub.Attach
		for _, other := range slices.Clone(t.subs) {
			if s.subs[other].Attach > sub.Attach {
				return ErrForceClosed
			}
			s.end(other, perdurepb.Reason_REASON_FORCE_CLOSED)
		}
		t.refuseTakes()
	}
	s.welcome(t, sub)
	credit.Messages = min(credit.Messages, MaxCredit)
	if err := t.d.Attach(sub.ID, credit); err != nil {
		return err
	}
	t.d.Belong(sub.ID, &s.clients, sub.Process)
	t.d.SetClock(sub.ID, &sub.Clock)
	if t.owners.on && sub.Group != "" {
		t.d.Enrol(sub.ID, sub.Group)
	}
	if sub.Holder != 0 { // a subscriber without a holder id keeps its whole batches
		t.d.Deal(sub.ID)
	}
	sub.left, sub.room = int64(credit.Messages), sub.Room
	s.subs[sub.ID] = sub
	s.limit(t, sub)
	at, _ := slices.BinarySearch(t.subs, sub.ID)
	t.subs = slices.Insert(t.subs, at, sub.ID)
	s.admit(t, sub)
	s.markReady(t)
	return nil
}

// Subscribed reports whether process has a subscriber of a durable. Process 0 means
// that the process is unknown; for it the answer is always false.
func (s *Core) Subscribed(durable, process uint64) bool {
	t := s.durables[durable]
	return t != nil && process != 0 && slices.ContainsFunc(t.subs, func(id uint64) bool { return s.subs[id].Process == process })
}

// end removes a subscriber and tells it why.
func (s *Core) end(id uint64, why perdurepb.Reason) {
	sub := s.subs[id]
	s.Lose(id)
	sub.Ended(why)
}

// Detach removes a subscriber whose connection broke, if it is attached. Its unsettled messages go to
// other subscribers at once.
func (s *Core) Detach(id uint64) { s.detach(id, crashed) }

// Lose is Detach for a subscriber that is silent, or that another one displaces.
func (s *Core) Lose(id uint64) { s.detach(id, silent) }

func (s *Core) detach(id uint64, how parting) {
	if sub := s.subs[id]; sub != nil {
		s.part(s.unsubscribe(sub), sub, how)
	}
}

// unsubscribe forgets the stream of a subscriber. The dispatcher still has the subscriber.
func (s *Core) unsubscribe(sub *Subscription) *durableDispatch {
	delete(s.subs, sub.ID)
	t := s.durables[sub.Durable]
	if at, ok := slices.BinarySearch(t.subs, sub.ID); ok {
		t.subs = slices.Delete(t.subs, at, at+1)
		t.rivals.count(sub, -1)
	}
	if len(t.subs) == 0 && s.expires(t.id) {
		s.advancing.unused = append(s.advancing.unused, t.id)
	}
	return t
}

// release takes a subscriber out of the dispatcher. The deliveries that it still holds have failed.
func (s *Core) release(t *durableDispatch, sub *Subscription) {
	if t.rules.Backoff {
		t.hold(0, t.d.Detach(sub.ID, nil))
	} else {
		t.releases = t.d.Detach(sub.ID, t.releases)
	}
	s.unlist(t, sub.Holder)
	t.announcement.left = true
	s.hastenFailing(t)
	if d, ok := s.Machine.Durable(sub.Durable); ok && sub.Attach != 0 && d.Attachment().Number == sub.Attach {
		t.detached = append(t.detached, sub.Attach)
	}
	s.want(t, true)
	s.markReady(t)
}
