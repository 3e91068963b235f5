package store

import (
	"cmp"
	"fmt"
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/internal/alias"
	"github.com/perdure/perdure/message"
)

// A store recovers each message once. So one full or missing target would keep the message from all others.
//
// Instead, a recovery that may leave a target out records those that it serves. The store then owes the message to all others.
// For example, billing and mail wanted message 7, and mail is full. Billing and retention get it now, and mail gets a copy of its own when it has room.
//
// The next fork may cut off these copies, and the operator may recover them and message 7 in any order. So all records have the id 7.
// Invariant: a store has either given a message to all of its targets at once, or has a record of each target that has got it.

// Original returns the id under which a fork first cut the message off.
func (l LostMessage) Original() message.ID { return cmp.Or(l.Former, l.ID) }

// originalsOf is [LostMessage.Original] for all messages of a recovery.
func originalsOf(c *statepb.Recovery) []uint64 {
	if len(c.Former) > 0 {
		return c.Former
	}
	return c.Ids
}

func (x *storeExtensions) hasDebts(original message.ID) bool {
	return x.recovered.ids.Contains(alias.OfDebts(original))
}

func (x *storeExtensions) served(target string, original message.ID) bool {
	return x.recovered.ids.Contains(alias.OfServed(target, original))
}

// mayServe returns why a recovery would give a target a second copy, or a result that is OK.
func (m *Machine) mayServe(s *storeState, c *statepb.Recovery) Result {
	if m.level < LevelDebts {
		return Result{}
	}
	if len(originalsOf(c)) != len(c.Ids) || slices.ContainsFunc(c.Former, func(id uint64) bool { return !Recoverable(id) }) {
		return invalid(fmt.Sprintf("a recovery of %d copies needs a former id for each", len(c.Ids)))
	}
	x := s.extensions()
	recorded := func(id uint64) bool { return x.recovered.ids.Contains(message.ID(id)) }
	hasDebts := func(id uint64) bool { return x.hasDebts(message.ID(id)) }
	if slices.ContainsFunc(c.Served, recorded) || !c.Pays && slices.ContainsFunc(c.Former, recorded) ||
		len(c.Served) == 0 && slices.ContainsFunc(originalsOf(c), hasDebts) {
		return Result{Code: Conflict, Detail: fmt.Sprintf("a durable of store %q has one of the messages again", s.spec.name)}
	}
	return Result{}
}

// noteServed records which targets get the messages of a recovery, unless all do.
func (m *Machine) noteServed(s *storeState, c *statepb.Recovery) {
	if len(c.Served) == 0 {
		return
	}
	m.noteAliases(s, c.Served...)
	for _, id := range originalsOf(c) {
		m.noteAliases(s, uint64(alias.OfDebts(message.ID(id))))
	}
}

// due returns a message with those targets that have not got it. has says that the store has the message again.
// ok is false if nothing is left to do.
func (x *storeExtensions) due(l LostMessage, has bool) (_ LostMessage, ok bool) {
	if x.hasDebts(l.Original()) {
		l.Durables = slices.DeleteFunc(slices.Clone(l.Durables), func(name string) bool { return x.served(name, l.Original()) })
		l.Rest, l.Unretained = true, l.Unretained || x.served(AllName, l.Original())
	} else if has {
		return l, false
	}
	return l, len(l.Durables) > 0 || !l.Unretained
}

// Due returns what the store of this state had not recovered of a message from an earlier state. ok is false if that is nothing.
func (r *Remains) Due(l LostMessage) (_ LostMessage, ok bool) { return r.pages.due(l, r.Recovered(l)) }

// OnlyOwes reports whether a recovery of a message would pay debts, because other targets have it.
func (v Store) OnlyOwes(l LostMessage) bool { return v.has(l) }

// Served reports whether the store has a record that a target has got a message.
func (v Store) Served(target string, l LostMessage) bool {
	return v.s.extensions().served(target, l.Original())
}
