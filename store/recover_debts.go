package store

import (
	"fmt"
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/internal/alias"
	"github.com/perdure/perdure/message"
)

// A store recovers each message once. So one full or missing durable would keep the message from all others.
//
// Instead, the first recovery records a debt for each durable that it leaves out, and a later one pays it. Each durable thus gets the
// message once. For example, billing and mail wanted message 7, and mail is full. Billing and retention get it now, and mail gets a copy
// of its own when it has room. A debt has the name that the durable had in the old site.

// LevelDebts gives Recovery.Owed and Recovery.Paid their effect.
const LevelDebts Level = 3

// pays reports whether a recovery only serves durables that an earlier one has left out.
func pays(c *statepb.Recovery) bool { return len(c.GetPaid()) > 0 }

// mayPay returns why s does not pay some debts, or a result that is OK.
func (s *storeState) mayPay(paid []uint64) Result {
	if slices.ContainsFunc(paid, func(a uint64) bool { return s.extensions().recovered.ids.Contains(message.ID(a)) }) {
		return Result{Code: Conflict, Detail: fmt.Sprintf("a durable of store %q has one of the messages again", s.spec.name)}
	}
	return Result{}
}

// due returns a message with those durables that have not got it. has says that the store has the message again.
// ok is false if nothing is left to do.
func (x *storeExtensions) due(l LostMessage, has bool) (_ LostMessage, ok bool) {
	if !has && !l.Rest {
		return l, true
	}
	l.Durables = slices.DeleteFunc(slices.Clone(l.Durables), func(name string) bool {
		owed, paid := alias.OfDebt(name, l.ID)
		return x.recovered.ids.Contains(paid) || !l.Rest && !x.recovered.ids.Contains(owed)
	})
	l.Rest = true
	return l, len(l.Durables) > 0
}

// Due returns what the store of this state had not recovered of a message from an earlier state. ok is false if that is nothing.
func (r *Remains) Due(l LostMessage) (_ LostMessage, ok bool) { return r.pages.due(l, r.Recovered(l)) }

// OnlyOwes reports whether a recovery of a message would pay debts, because its other durables have it.
func (v Store) OnlyOwes(l LostMessage) bool { return l.Rest || v.has(l) }
