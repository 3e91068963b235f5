package recovery

import (
	"cmp"
	"context"
	"maps"
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// maxCauses bounds the causes of refusals in one answer.
const maxCauses = 32

// transaction is one attempt to store some lost messages. Its decisions count only if the store accepts it.
type transaction struct {
	*recoverCall
	from, to int // positions

	// filterMessages sets these.
	batches      []*targetBatch
	removes      []*statepb.RemoveKeys             // of the keys whose lost values have expired
	leftOut      perdurepb.RecoverMessagesResponse // only what stays out
	refusedAfter map[string]string                 // see recoverCall.refused
	again        bool                              // some targets need copies of their own, which the next transaction makes
}

// targetsOf returns the names of a message's durables and outlets.
func targetsOf(l *perdurepb.Lost) []string {
	names := slices.Clone(l.GetDurables())
	for _, to := range l.GetLinks() {
		names = append(names, statefile.OutletPrefix+to)
	}
	return names
}

// filterMessages chooses the targets of each message, and builds the batches. It ends the transaction before a second copy of a message.
func (tx *transaction) filterMessages(svc *service.Core, st store.Store) {
	t := newTargetFilter(svc, st, tx.view)
	tx.refusedAfter = maps.Clone(tx.refused)
	refused := &refusals{targetFilter: t, view: tx.view, ends: tx.ends, labels: tx.refusedAfter, onward: map[source]string{}}
	seen := map[message.ID]bool{}
	for i := tx.from; i < tx.to; i++ {
		c, needed := tx.candidateAt(st, i)
		switch {
		case !needed:
		case seen[c.Original()]:
			tx.to = i
		case !tx.request.GetOfPublisher():
			seen[c.Original()] = true
			v := t.decide(c, refused.refuse)
			tx.noteLeftOut(c, v)
			tx.addToBatch(st, i, c, v)
		case !c.Rest: // the message is an ordinary publish for the durables that match it
			v := decision{stores: true, ttl: c.ttl}
			for _, name := range append(c.Durables, statefile.RetainedName) {
				v.targets = append(v.targets, targetDecision{oldName: name, name: name})
			}
			tx.addToBatch(st, i, c, v)
		}
	}
}

// candidateAt returns a message with the targets that still need it.
func (tx *transaction) candidateAt(st store.Store, i int) (c candidate, needed bool) {
	given := tx.request.GetMessages()[i]
	l := store.LostMessage{ID: message.ID(given.GetId()), Series: given.GetSeries(), Number: message.ID(given.GetNumber())}
	l.Alias, l.Durables = message.ID(given.GetAlias()), targetsOf(given)
	l.Former, l.Rest, l.Unretained = message.ID(given.GetFormer()), given.GetRest(), given.GetUnretained()
	if tx.request.GetOfPublisher() {
		if l.ID != l.Alias && !st.Lost(l.ID) { // the id may name another message, now or later
			tx.leftOut.Unwanted++
			tx.leftOut.Missing = addSorted(tx.leftOut.Missing, "a fork that has cut off their ids")
			return c, false
		}
		l.Durables = st.Receivers(l.ID, tx.linkPositions)
		if len(st.Missing(l.Durables)) > 0 {
			return c, false // nothing would keep it
		}
		if l.ID != l.Alias {
			l.Series, l.Number = st.VagueSeries(l.ID, tx.linkPositions), l.ID
		}
	}
	l.Keys = st.KeysOf(tx.batch, i, l.Durables)
	l, needed = st.Due(l)
	ttl, at, _ := tx.batch.Control(i)
	c = candidate{LostMessage: l, position: i, born: given.GetBorn(), ttl: ttl, deliverAt: at, successors: given.GetSuccessors()}
	c.deadLetterRoutes, c.deadLetteredFrom = map[string][]string{}, deadLetteredFrom(tx.batch, i, l.Durables)
	for name, queues := range given.GetLetters() {
		c.deadLetterRoutes[name] = queues.GetDurables()
	}
	return c, needed
}

// noteLeftOut handles the targets that do not get a message with the others.
func (tx *transaction) noteLeftOut(c candidate, v decision) {
	left := &tx.leftOut
	for _, p := range v.targets {
		switch {
		case p.why == whyMissing:
			left.Missing = addSorted(left.Missing, targetLabel(p.name, tx.virtual))
		case p.why == whyOwnCopy:
			tx.again = true
		case p.deletes:
			tx.removes = append(tx.removes, &statepb.RemoveKeys{Durable: p.id, Keys: []string{c.Keys[p.oldName]}, Lost: uint64(c.ID)})
		}
	}
	if v.has(whyMissing) {
		left.Unwanted++
	}
	if v.has(whyRefused) {
		left.NoRoom++
	}
	if v.has(whyExpired) {
		left.Expired++
	}
}

// halve lets the next transaction try fewer messages. It reports false if this one has only one.
func (tx *transaction) halve() bool {
	tx.perTransaction = max(1, (tx.to-tx.from)/2)
	return tx.to-tx.from > 1
}

// handleRefusal prepares the next transaction after a refusal, or returns the error that ends the call.
func (tx *transaction) handleRefusal(ctx context.Context, r store.Result) error {
	switch {
	case r.Code == store.Conflict && r.First == 0: // a link or another call has brought one of them meanwhile
		return nil
	case r.Code != store.StoreFull:
		return fault.OfResult(r)
	case tx.halve():
		return nil
	}
	target := storeLabel
	err := tx.onStore(ctx, func(svc *service.Core, _ store.Store) {
		if d, ok := svc.Durable(r.Durable); ok {
			target = targetLabel(d.Name(), tx.virtual)
		}
	})
	if err != nil {
		return err
	}
	if _, again := tx.refused[target]; again || tx.request.GetOfPublisher() {
		return fault.OfResult(r)
	}
	tx.refused[target] = qualifiedLabel(target, tx.leader.Store.Name) + " is full; raise its limit, or make room"
	return nil
}

func (tx *transaction) countStored(firsts []message.ID) {
	for i, first := range firsts {
		a, positions := tx.response, tx.batches[i].positions
		a.FirstId, a.LastId = cmp.Or(a.FirstId, uint64(first)), uint64(first)+uint64(len(positions))-1
		for _, at := range positions {
			tx.stored[at] = true
		}
	}
}

func (tx *transaction) countLeftOut() {
	a, left := tx.response, &tx.leftOut
	a.Unwanted, a.NoRoom, a.Expired = a.Unwanted+left.Unwanted, a.NoRoom+left.NoRoom, a.Expired+left.Expired
	a.Missing = addSorted(a.Missing, left.Missing...)
	tx.refused = tx.refusedAfter
	for label, cause := range tx.refused {
		a.Full = addSorted(a.Full, label)
		if cause != "" && len(a.Causes) < maxCauses {
			a.Causes = addSorted(a.Causes, cause)
		}
	}
}
