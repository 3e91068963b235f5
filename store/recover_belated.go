package store

import (
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
)

// Links and dead letters take a recovered message further, in later entries or in other logs. A publish may come before it arrives.
//
// So a store marks such a message as belated, and each copy on its way inherits the mark. Invariant: a belated message pushes no
// other one out of a durable, and replaces no value that may be newer. If it finds a discarding durable full, the limit discards
// the belated message itself. If its key has a newer value, only the other durables get it.
//
// The message must not wait for room instead. Retention never gets any, and a waiting link drops newer messages at its own limits.
//
// For example, rio recovers tin=1, and hq gets tin=9 before the link brings that. The last-value durable of hq keeps 9, and its books get both.

// belated says on which ways a message keeps its mark. Each value includes the lower ones.
type belated uint8

const (
	forValues belated = iota + 1 // a link has sent it again, so it may discard, but replaces no newer value
	onLinks                      // also when a limit discards it. It is not due yet, so a delayed exchange will pass it on in time
	asLetter                     // also when the AMQP gateway moves it
	onExpiry                     // also when it expires, because it had expired before its recovery
)

// noteBelated marks the messages of a batch that s is about to store.
func (m *Machine) noteBelated(s *storeState, b message.Batch, how *posting) {
	markOf := func(i int) belated {
		switch ttl, at, _ := b.Control(i); {
		case how.resent:
			return forValues
		case ttl == 1 && how.recovery != nil:
			return onExpiry
		case at > m.time:
			return onLinks
		}
		return asLetter
	}
	m.timed(s)
	first := s.last() + 1
	for i := range b.Count() {
		if last, mark := s.last()+1+message.ID(i), markOf(i); i+1 == b.Count() || markOf(i+1) != mark {
			m.addStretch(s, &s.ext.belated, stretch{first, uint64(last), message.ID(mark)})
			first = last + 1
		}
	}
}

func (s *storeState) isBelated(id message.ID) bool {
	at, _ := s.extensions().belated.at(id)
	return uint64(id) <= at.series
}

// Belated reports whether the batch of a message in the backlog has the mark.
func (v Outlet) Belated(id message.ID) bool { return v.d.store.isBelated(id) }

// Resends reports whether this link or an earlier one sends a message again, because its destination has lost it.
func (v Outlet) Resends(id message.ID) bool {
	at, _ := v.d.store.extensions().belated.at(id)
	return v.d.replays(id, id) || uint64(id) <= at.series && belated(at.number) == forValues
}

// countBelated counts the pending messages in r that have at least a mark.
func (d *durableState) countBelated(r Range, least belated) (n uint64) {
	x := &d.store.extensions().belated
	if len(x.pages) == 0 {
		return 0
	}
	for id := max(r.First, message.ID(x.pages[0].number())); id != 0 && id <= r.Last; { // the last stretch ends at the highest id
		at, end := x.at(id)
		if last := min(r.Last, message.ID(at.series)); id <= last && belated(at.number) >= least {
			n += d.pending.Count(id, last)
		}
		id = end + 1
	}
	return n
}

// inherit finds out whether t moves belated dead letters. The machine cannot tell which post has which letter.
// So it refuses a mixture with the code for which the leader and the AMQP gateway halve their transactions.
func (m *Machine) inherit(t *transaction) Result {
	if len(t.Posts) == 0 || t.OnlyAdds { // an operator's move discards nothing anyway
		return Result{}
	}
	var marked, all uint64
	for _, in := range t.Settles {
		var least belated
		switch {
		case t.PassLimits:
			least = asLetter
		case in.Why == 1+uint32(Discarded):
			least = onLinks
		case in.Why == 1+uint32(Expired):
			least = onExpiry
		default:
			continue
		}
		if d := m.byID[in.Durable]; d != nil && len(d.store.extensions().belated.pages) > 0 {
			for _, r := range rangesOf(in) {
				marked += d.countBelated(r, least)
			}
		}
	}
	if marked == 0 {
		return Result{}
	}
	for _, in := range t.Settles {
		if d := m.byID[in.Durable]; d != nil {
			for _, r := range rangesOf(in) {
				all += d.pending.Count(r.First, r.Last)
			}
		}
	}
	if marked < all {
		return Result{Code: StoreFull, Detail: "recovered dead letters must move apart from the others; move fewer at a time"}
	}
	t.belated = true
	return Result{}
}

// lateOrigin returns the origin for recovered messages that cannot keep their series. A new one would tell the stores behind
// the links that they are the newest.
func (m *Machine) lateOrigin(s *storeState, c *statepb.Recovery) Origin {
	switch {
	case m.level < LevelBelated || !c.Had || !slices.ContainsFunc(s.outlets, func(d *durableState) bool { return slices.Contains(c.Durables, d.name) }):
		return Origin{}
	case c.Series != 0:
		return Origin{lateSeries | c.Series&familyBits, runsOf(c.Numbers)}
	}
	return Origin{lateSeries | s.family(message.ID(c.Ids[0])), runsOf(c.Ids)}
}

// outdated reports whether message i of a belated batch must leave the value of its key in d. The numbers of one first store give
// an order. Any other value stays. A dead letter has no known first store, and replaces only another belated message.
// A message of a link replaces nothing if its first store is not known.
func (h *posting) outdated(d *durableState, key string, i int) bool {
	old := Durable{d}.table().get(key)
	if !old.present() {
		return false
	}
	series, number := Store{d.store}.OriginOf(old.id)
	if h.origin.Series == 0 || len(h.trail) == 0 {
		return h.via != "" || !d.store.isBelated(old.id)
	}
	value := LostMessage{Series: series, Number: number}
	return !value.CameBy(h.trail) || number > h.origin.numberAt(i)
}

// numberAt returns the number of the message at a position.
func (o Origin) numberAt(i int) message.ID {
	skip := message.ID(i)
	for _, r := range o.Numbers {
		if skip <= r.Last-r.First {
			return r.First + skip
		}
		skip -= r.Last - r.First + 1
	}
	return 0
}

// PublishedTo reports whether messages with this origin were published to the first store of a trail, and have reached its last one.
func (o Origin) PublishedTo(trail []string) bool {
	return o.Series != 0 && LostMessage{Series: o.via(trail[len(trail)-1]).Series, Number: o.Numbers[0].First}.CameBy(trail)
}
