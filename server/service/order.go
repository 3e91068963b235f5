package service

import (
	"slices"

	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

const (
	// unreadMessages and unreadBatches bound what is read at once.
	unreadMessages = 8192
	unreadBatches  = 256
)

// Unread names messages of which the dispatch must know the keys.
type Unread struct {
	Durable string
	Field   string // that is the key; empty for the messages' own keys
	Found   []store.Found

	of *durableDispatch
}

// orderOf returns the order by key that the rules of a durable demand.
func orderOf(d store.Durable) (field string, ordered bool) {
	if d.Kind() != durable.KindShared || !d.Rules().GetKeyOrder() {
		return "", false
	}
	return d.Rules().GetKey(), true
}

// order makes a new dispatch follow the order by key, the priorities and the redelivery that the rules demand.
func (s *Core) order(t *durableDispatch) {
	d, _ := s.Machine.Durable(t.id)
	t.owners.on = d.Rules().GetByGroup()
	if t.field, t.ordered = orderOf(d); t.ordered {
		t.d.OrderByKey()
	}
	if t.ranks, t.reranked = d.Ranks(), d.Reranked(); t.ranks > 0 {
		levels := make([]dispatch.Level, t.ranks)
		for i := range levels {
			levels[i] = d.Rank(i)
		}
		t.d.Prioritize(levels)
	}
}

// reorder starts the dispatch of durables again whose order or redelivery has changed with the definition.
func (s *Core) reorder() {
	if s.Machine.Revision() == s.orderRevision {
		return
	}
	s.orderRevision = s.Machine.Revision()
	for _, id := range sorted(s.durables) {
		s.reorderOne(id)
	}
}

// reorderOne is reorder for one durable.
func (s *Core) reorderOne(id uint64) {
	t := s.durables[id]
	d, ok := s.Machine.Durable(id)
	if t == nil || !ok {
		return
	}
	field, ordered := orderOf(d)
	if field != t.field || ordered != t.ordered || d.Rules().GetByGroup() != t.owners.on || d.Ranks() != t.ranks || d.Reranked() != t.reranked {
		s.restartDurable(id)
	} else if t.owners.on {
		s.markReady(t) // the lease may have changed
	}
}

// changed makes the dispatch of a durable follow its new own rules.
func (s *Core) changed(id uint64) {
	s.reorderOne(id)
	if d, ok := s.Machine.Durable(id); ok && d.Counted() && s.durables[id] == nil {
		s.scannedRevision = 0 // its messages may have failed often enough now
	}
	if t := s.durables[id]; t != nil {
		t.failing.due = 0
		s.markReady(t)
		if t.failing.listed {
			s.OnFailed()
		}
	}
}

// readAhead asks for the keys of the next messages, if a durable will soon need them.
func (s *Core) readAhead(t *durableDispatch) {
	t.d.Clock(s.now)
	if !t.ordered || t.unread || len(t.subs)+len(t.taking.takes) == 0 {
		return
	}
	if d, ok := s.Machine.Durable(t.id); !ok || !t.d.WantsKeys(d.Complete()) {
		return
	}
	t.unread = true
	s.unread = append(s.unread, t)
	s.OnUnread()
}

// NextUnread returns messages of one durable. The caller reads their keys and calls Learn.
func (s *Core) NextUnread() (u Unread, ok bool) {
	for len(s.unread) > 0 && !ok {
		t := s.unread[0]
		s.unread = s.unread[1:]
		t.unread = false
		if s.durables[t.id] == t {
			u, ok = s.unreadOf(t)
		}
	}
	return u, ok
}

func (s *Core) unreadOf(t *durableDispatch) (Unread, bool) {
	d, ok := s.Machine.Durable(t.id)
	if !ok {
		return Unread{}, false
	}
	found := s.inBatches(d.Store(), t.d.Unlearned(d.Complete(), unreadMessages))
	if t.unread = len(found) > 0; !t.unread && len(t.taking.hurried) > 0 {
		s.markReady(t)
	}
	return Unread{Durable: d.Name(), Field: t.field, Found: found, of: t}, t.unread
}

// inBatches finds the first unreadBatches batches of pending messages.
func (s *Core) inBatches(of uint64, ids []Range) (found []store.Found) {
	var last message.ID // of the last batch
	for _, r := range ids {
		for r.First <= r.Last {
			if r.First > last {
				b, ok := s.Machine.Batch(of, r.First)
				if !ok || len(found) == unreadBatches {
					return found
				}
				found, last = append(found, store.Found{Batch: b}), b.First+message.ID(b.Count)-1
			}
			f, end := &found[len(found)-1], min(r.Last, last)
			f.Runs, r.First = append(f.Runs, store.Range{First: r.First, Last: end}), end+1
		}
	}
	return found
}

// Learn tells the dispatch the keys of the messages that NextUnread has returned. Those that are
// not in keyed, which ascends, have no key.
func (s *Core) Learn(u Unread, keyed []dispatch.Keyed) {
	t := u.of
	d, ok := s.Machine.Durable(t.id)
	if !ok || s.durables[t.id] != t {
		return
	}
	for i := range keyed {
		k := &keyed[i]
		if _, _, due := d.NextDue(k.ID, k.ID); !due {
			failed, _ := d.Counts(k.ID)
			_, condemned := d.Condemned().Find(k.ID) // it keeps its place, because it may have a holder
			k.Later = failed == 0 && !condemned
		}
	}
	t.unread = false
	runs := u.Found[len(u.Found)-1].Runs
	t.d.Learn(runs[len(runs)-1].Last, keyed)
	s.markReady(t)
}

// Unreadable makes NextUnread return the same messages again.
func (s *Core) Unreadable(u Unread) {
	if s.durables[u.of.id] == u.of && !slices.Contains(s.unread, u.of) {
		s.unread = append(s.unread, u.of)
	}
}
