package service

import (
	"errors"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

// Only the leader knows which messages subscribers hold. So it removes the messages that the record has condemned, and
// it names those that a purge spares. While a subscriber holds a condemned message, the leader looks again every minPostpone.

// condemned returns how many condemned messages a durable has.
func (s *Core) condemned(t *durableDispatch) uint64 {
	if d, ok := s.Machine.Durable(t.id); ok {
		return d.Condemned().Len()
	}
	return 0
}

// Leaving returns how many condemned or trimmed messages of a durable count neither as held nor as parked.
func (s *Core) Leaving(d store.Durable) uint64 {
	all := d.Condemned()
	n := all.Len()
	t := s.durables[d.ID()]
	if t == nil {
		return n
	}
	if n > 0 {
		t.d.Kept(func(r Range) {
			n -= all.Of(int(store.Expired)).Count(r.First, r.Last) + all.Of(int(store.Discarded)).Count(r.First, r.Last)
		})
	}
	return n + t.failing.trimmed
}

// noteCondemned tells the server that durables have condemned messages.
func (s *Core) noteCondemned(durables []uint64) {
	for _, id := range durables {
		if t, err := s.dispatchOf(id); err == nil {
			s.listFailing(t)
			s.markReady(t) // a new dispatch begins to wait for its holders
		}
	}
}

// uncertain returns the id up to which a subscriber may hold messages that it has not named to this leader yet.
// It is 0 when the leader knows all holders.
func (s *Core) uncertain(t *durableDispatch, d store.Durable, now cluster.Now) message.ID {
	if t.began == 0 {
		t.began = max(1, s.clock(now))
	}
	absent := t.standard && t.newest == 0 && d.Attachment().Number != 0 && s.clock(now) < t.began+s.Patience()
	if absent || s.outdated[t.id] > 0 {
		return d.Delivered()
	}
	return t.d.Withheld()
}

// unheldCondemned returns the first n condemned messages that nobody holds, from failing.from on.
func (s *Core) unheldCondemned(t *durableDispatch, d store.Durable, n uint64, now cluster.Now) (list []Failure) {
	all := d.Condemned()
	if all.Len() == 0 || d.Replaying() { // the replay may want them again
		return nil
	}
	var unheld []Range
	for from := max(t.failing.from, s.uncertain(t, d, now)+1); uint64(len(list)) < n; {
		first, k, ok := all.NextRun(from)
		if !ok {
			break
		}
		why, _ := all.Find(first)
		from = first + message.ID(min(k, n))
		unheld = t.d.Unheld(first, from-1, unheld[:0])
		for _, r := range unheld {
			for id := r.First; id <= r.Last; id++ {
				list = append(list, Failure{ID: id, Why: store.Why(why)})
			}
		}
	}
	return list
}

// ErrHoldersUnknown means that subscribers of an earlier leader have not named their messages yet. That ends within the
// cluster's client_timeout.
var ErrHoldersUnknown = errors.New("service: the holders of some messages are not known yet")

// waitingLetters returns the messages that a durable has given up, and that wait for its dead-letter store.
func (s *Core) waitingLetters(t *durableDispatch, d store.Durable) *durable.Pending {
	letters := new(durable.Pending)
	if s.Machine.LetterStore(d) == 0 {
		return letters
	}
	for _, r := range t.d.Parked(0, t.d.Failures(), nil) {
		letters.AddRange(r.First, uint64(r.Last-r.First)+1)
	}
	for _, why := range []store.Why{store.Expired, store.Discarded} {
		if d.Letters(why) {
			d.Condemned().Of(int(why)).Runs(0, ^message.ID(0), func(first message.ID, n uint64) bool {
				letters.AddRange(first, n)
				return true
			})
		}
	}
	return letters
}
