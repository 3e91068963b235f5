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

// transaction is one attempt to store some lost messages. Its decisions count only if the store accepts it.
type transaction struct {
	*recoverCall
	from, to   int // positions
	links      *linkCapacity
	downstream []downstreamMeta // of the messages between them

	// filterMessages sets these.
	batches        []*targetBatch
	removes        []*statepb.RemoveKeys             // of the keys whose lost values have expired
	leftOut        perdurepb.RecoverMessagesResponse // only what stays out
	fullAfter      map[string]bool                   // the targets that are full afterwards
	again          bool                              // some targets need copies of their own, which the next transaction makes
	awaitsInFlight bool                              // see targetFilter.awaitsInFlight

}

// pollDownstream collects the limits downstream of the messages' targets. It asks other servers, so it comes before the turn.
func (tx *transaction) pollDownstream(ctx context.Context) {
	messages := tx.request.GetMessages()[tx.from:tx.to]
	tx.links, tx.downstream = &linkCapacity{}, make([]downstreamMeta, len(messages))
	if tx.request.GetOfPublisher() {
		return
	}
	crosses := func(l *perdurepb.Lost) bool { return slices.ContainsFunc(targetsOf(l), statefile.IsOutlet) }
	tx.links = tx.poller.pollLinks(ctx, tx.leader.Store.Name, slices.ContainsFunc(messages, crosses))
	lost := make([]store.LostMessage, len(messages))
	for i, l := range messages {
		lost[i] = store.LostMessage{Series: l.GetSeries(), Durables: targetsOf(l)}
		tx.downstream[i] = downstreamMetaOf(tx.links, tx.batch, tx.from+i, lost[i].Durables)
	}
	tx.links.pollValues(ctx, tx.downstream)
	tx.links.pollProgress(ctx, lost)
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
func (tx *transaction) filterMessages(svc *service.Service, st store.Store) {
	t := newTargetFilter(svc, st, tx.view, tx.links)
	maps.Copy(t.full, tx.full)
	t.refusing = slices.Clone(tx.response.Refusing)
	t.orderBackPressure = slices.Contains(tx.response.Refusing, linkOrderLabel)
	tx.fullAfter = t.full
	seen := map[message.ID]bool{}
	for i := tx.from; i < tx.to; i++ {
		c, needed := tx.candidateAt(st, i)
		switch {
		case !needed:
		case seen[c.Original()]:
			tx.to = i
		case !tx.request.GetOfPublisher():
			seen[c.Original()] = true
			v := t.decide(c)
			tx.noteLeftOut(t, c, v)
			tx.addToBatch(st, i, c, v)
		case !c.Rest: // the message is an ordinary publish for the durables that match it
			v := decision{stores: true, ttl: c.ttl}
			for _, name := range append(c.Durables, statefile.RetainedName) {
				v.targets = append(v.targets, targetDecision{oldName: name, name: name})
			}
			tx.addToBatch(st, i, c, v)
		}
	}
	switch { // the next call must know of linkOrderLabel, even if no other target has waited yet
	case t.orderBackPressure:
		tx.leftOut.Refusing = addSorted(tx.leftOut.Refusing, linkOrderLabel)
	case t.full[linkOrderLabel]:
		tx.leftOut.Full = addSorted(tx.leftOut.Full, linkOrderLabel)
	}
	tx.awaitsInFlight = t.awaitsInFlight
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
	body, _ := tx.batch.Body(i) // validate has checked it. The message takes at least so many bytes
	ttl, at, _ := tx.batch.Control(i)
	c = candidate{LostMessage: l, born: given.GetBorn(), ttl: ttl, deliverAt: at, bytes: uint64(len(body)), successors: given.GetSuccessors()}
	c.deadLetterRoutes, c.downstream = map[string][]string{}, tx.downstream[i-tx.from]
	for name, queues := range given.GetLetters() {
		c.deadLetterRoutes[name] = queues.GetDurables()
	}
	return c, needed
}

// noteLeftOut handles the targets that do not get a message with the others.
func (tx *transaction) noteLeftOut(t *targetFilter, c candidate, v decision) {
	left := &tx.leftOut
	for _, p := range v.targets {
		switch {
		case p.why == whyMissing:
			left.Missing = addSorted(left.Missing, t.blockerLabel(p))
		case p.why == whyFull && p.refuses:
			left.Refusing = addSorted(left.Refusing, t.blockerLabel(p))
		case p.why == whyFull:
			left.Full = addSorted(left.Full, t.blockerLabel(p))
		case p.why == whyOwnCopy:
			tx.again = true
		case p.deletes:
			tx.removes = append(tx.removes, &statepb.RemoveKeys{Durable: p.id, Keys: []string{c.Keys[p.oldName]}, Lost: uint64(c.ID)})
		}
	}
	if v.has(whyMissing) {
		left.Unwanted++
	}
	if v.has(whyFull) {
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
	err := tx.onStore(ctx, func(svc *service.Service, _ store.Store) {
		if d, ok := svc.Durable(r.Durable); ok {
			target = targetLabel(d.Name(), tx.virtual)
		}
	})
	if err == nil && (tx.request.GetOfPublisher() || tx.full[target]) {
		return fault.OfResult(r)
	}
	tx.full[target] = true
	return err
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
	a.Missing, a.Full, a.Refusing = addSorted(a.Missing, left.Missing...), addSorted(a.Full, left.Full...), addSorted(a.Refusing, left.Refusing...)
	tx.full = tx.fullAfter
}
