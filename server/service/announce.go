package service

import "github.com/perdure/perdure/store"

// The record of a durable says whether its leader delivers: see store/delivery_idle.go. The dispatcher announces that with its first
// watermark, when a message is due. This file withdraws the announcement after the last subscriber, and makes it early in two cases:
//
//   - After an Idle. The dispatcher may have returned messages, and needs no watermark for these.
//   - For an empty durable that trims. Without the announcement, the machine would discard the first burst, although a subscriber waits.
//
// The invariant: from an Idle until the next announcement is applied, the durable hands out nothing. For example, a subscriber leaves,
// and gives back message 1 unseen. The next one gets it only when the log has the announcement, so a new leader marks it.

// announcement is what the leader has told the record of a durable.
type announcement struct {
	left    bool // a subscriber has left since the last Idle
	idle    bool // an Idle is issued, and no announcement since
	pending bool // an early announcement is not applied yet
}

// mayIdle reports whether the last subscriber has left a durable whose record does not say so.
func (s *Core) mayIdle(t *durableDispatch) bool {
	a := t.announcement
	if !a.left || a.pending || t.d.InUse() || t.holding.absent != nil || s.Level() < store.LevelIdle || s.Machine.Suspended() {
		return false
	}
	d, ok := s.Machine.Durable(t.id)
	return ok && d.Announced() && !a.idle
}

// issueIdle appends an Idle if that is due. The other commands of the durable must precede it.
func (s *Core) issueIdle(t *durableDispatch, dst [][]byte) [][]byte {
	if !s.mayIdle(t) {
		return dst
	}
	t.announcement = announcement{idle: true}
	s.issued.Push(issued{durable: t})
	return append(dst, store.AppendIdle(nil, t.id))
}

// announce makes the record follow the subscribers of a durable.
func (s *Core) announce(t *durableDispatch) {
	if s.mayIdle(t) {
		s.want(t, true)
	}
	if t.announcement.pending || !t.d.InUse() || !t.announcement.idle && !s.awaitsBurst(t) {
		return
	}
	t.announcement.idle, t.announcement.pending = false, true
	applied := func(store.Result) { t.announcement.pending = false }
	s.enqueue(store.AppendWatermark(nil, t.id, 0), issued{durable: t, then: applied})
}

// awaitsBurst reports whether a durable that trims has a subscriber, but neither a message nor an announcement.
func (s *Core) awaitsBurst(t *durableDispatch) bool {
	d, ok := s.Machine.Durable(t.id)
	return ok && !d.Announced() && len(t.subs) > 0 && d.Pending().Len() == 0 && s.Machine.Trims(d)
}
