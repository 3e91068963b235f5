package service

import (
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

// Passed holds messages that are not stored, for one subscription. A delivery has them instead of
// a stored batch.
type Passed struct {
	Batch  []byte // nil if only Missed is new
	At     []int  // positions of the messages in the batch, ascending; nil for all
	Stamp  int64  // nanoseconds since 1970
	Missed uint64 // messages that the subscription did not get because it had no credit, so far
}

// Passing is a batch that is not stored.
type Passing struct {
	Store   uint64
	Process uint64 // of the publisher's client, for subscribers that refuse its messages
	Data    []byte
	Batch   message.Batch // of Data
}

// Pass hands messages that are not stored to the subscribers that are attached. Every durable gets
// those that it wants, and a shared one hands them to the subscriber with the most credit. Nothing
// is remembered: missed is how many the durables wanted and did not get.
func (s *Core) Pass(p Passing, now cluster.Now) (handed, missed uint64, err error) {
	if !s.led {
		return 0, 0, cluster.ErrNotLeader
	}
	s.Machine.TallyPassed(p.Store, uint64(p.Batch.Count()), len(p.Data))
	wanted := s.Machine.Wanted(p.Store, p.Batch)
	s.Machine.Durables(p.Store, func(d store.Durable) bool {
		t := s.durables[d.ID()]
		if t == nil || len(t.subs) == 0 || !d.Kind().First() || p.Process != 0 && d.NoLocal() == p.Process {
			return true
		}
		at, n := wanted.By(d)
		if n == 0 {
			return true
		}
		size := uint64(len(p.Data)) * uint64(n) / uint64(p.Batch.Count())
		sub := s.roomiest(t)
		// A large batch needs all credit, so that it arrives some day.
		full := sub.room < size && (sub.room < sub.Room || sub.Room == 0)
		if full || d.Paused() || !s.quorum || s.Machine.Suspended() {
			sub.missed += uint64(n)
			t.missed += uint64(n)
			missed += uint64(n)
			return true
		}
		sub.room -= min(size, sub.room)
		handed += uint64(n)
		s.Machine.TallyDelivered(t.id, uint64(n), 0)
		sub.told = sub.missed
		sub.Deliver(Delivery{Bytes: size, Passed: &Passed{Batch: p.Data, At: at, Stamp: now.Wall, Missed: sub.missed}})
		return true
	})
	return handed, missed, nil
}

func (s *Core) roomiest(t *durableDispatch) *Subscription {
	best := s.subs[t.subs[0]]
	for _, id := range t.subs[1:] {
		if sub := s.subs[id]; sub.room > best.room {
			best = sub
		}
	}
	return best
}

// GrantPassed gives a subscriber credit back for messages that are not stored. If it missed some
// since the last delivery, it learns that now.
func (s *Core) GrantPassed(id, bytes uint64) {
	sub := s.subs[id]
	if sub == nil || bytes == 0 {
		return
	}
	sub.room += min(bytes, sub.Room-sub.room)
	if sub.told < sub.missed {
		sub.told = sub.missed
		sub.Deliver(Delivery{Passed: &Passed{Missed: sub.missed}})
	}
}

// Missed returns how many messages that were not stored the subscribers of a durable have missed
// since this service leads.
func (s *Core) Missed(durable uint64) uint64 {
	if t := s.durables[durable]; t != nil {
		return t.missed
	}
	return 0
}
