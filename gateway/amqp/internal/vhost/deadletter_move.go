package vhost

import (
	"errors"
	"slices"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/internal/amqp/routing"
	"github.com/perdure/perdure/internal/amqp/topology"
)

var (
	errTooManyCopies = errors.New("its copies take more than 32 MiB")
)

// movePlan says where a letter goes. Without copies and buffers, the letter is dropped.
type movePlan struct {
	*deadLetter
	routed  routing.Route
	copies  []Copy              // for the queues that get it now, and for delayed exchanges
	buffers []deadletter.Buffer // without ids
	stays   bool                // in its buffer
}

// plan decides where a letter goes that is new, or has had no route.
// A letter cannot be refused. So if its route exceeds the budget, it waits for other bindings, whatever its queue promises.
func (w *deadLetterWorker) plan(budget *routing.Budget, t *topology.Topology, l *deadLetter) movePlan {
	p := movePlan{deadLetter: l}
	if l.buffer != nil && l.buffer.pass != l.pass { // a new route may concern earlier letters too
		p.stays = true
		return p
	}
	p.routed = l.route(budget, t)
	waits := deadletter.Buffer{FromID: l.origin.FromID, From: l.origin.From, Kept: l.origin.Kept || budget.Exceeded()}
	switch {
	case l.buffer != nil && p.routed.Len() == 0:
		p.stays = waits.Kept || t.QueueByID(l.origin.ToID) == nil // a promotion may have lost the target, so its letters must stay
	case l.buffer == nil && waits.Kept && (p.routed.Len() == 0 || w.retrySets[retryKey{from: waits.FromID}].hasWork()):
		p.routed, p.buffers = routing.Route{}, []deadletter.Buffer{waits}
	default:
		var open []string
		for _, id := range p.routed.Queues {
			if q := t.QueueByID(id); w.full[id] || q.Refuses && q.HasZeroLimit() || w.retrySets[retryKey{to: id}].hasWork() {
				waits.ToID, waits.To = id, q.Name
				p.buffers = append(p.buffers, waits)
			} else {
				open = append(open, id)
			}
		}
		p.copies, _ = l.Copies(t, open)
		for _, c := range l.DelayedCopies(p.routed) {
			if waits.Kept {
				c.SetBool(deadletter.FieldKept, true)
			}
			p.copies = append(p.copies, c)
		}
	}
	return p
}

// move carries out the plans for letters, in their order. It returns an error that is not the fault of one new letter.
func (w *deadLetterWorker) move(letters []*deadLetter) error {
	for diverted := false; ; {
		plans, ok := w.plans(letters)
		if !ok {
			return w.moveHalves(letters)
		}
		if len(plans) == 0 {
			return nil
		}
		err := w.commitMoves(plans)
		if errors.Is(err, client.ErrUnwanted) { // a queue was deleted meanwhile, or a durable
			w.RecheckDurables()
			if err := w.Await(w.Ticket()); err != nil {
				return err
			}
		}
		switch refusing := RefusingQueue(err); {
		case err == nil, w.concernsAll(err):
			return err
		case refusing != "" && !w.full[refusing]:
			w.full[refusing] = true
		case len(letters) > 1:
			return w.moveHalves(letters)
		case !diverted && !errors.Is(err, client.ErrConflict):
			diverted = true
			for _, id := range plans[0].routed.Queues {
				w.full[id] = true
			}
			if len(plans[0].buffers) > 0 && errors.Is(err, client.ErrUnwanted) {
				if err := w.scanBuffers(); err != nil {
					return err
				}
			}
		case letters[0].buffer != nil:
			return err
		default:
			w.giveBack(letters[0], err)
			return nil
		}
	}
}

func (w *deadLetterWorker) moveHalves(letters []*deadLetter) error {
	if err := w.move(letters[:len(letters)/2]); err != nil {
		return err
	}
	return w.move(letters[len(letters)/2:])
}

// plans returns the plans of those letters that can leave their durable. It reports false if several letters exceed one budget together.
func (w *deadLetterWorker) plans(letters []*deadLetter) (plans []movePlan, ok bool) {
	var budget routing.Budget
	w.View(func(t *topology.Topology) {
		w.arrange(t)
		for _, l := range letters {
			if !l.done && !budget.Exceeded() {
				plans = append(plans, w.plan(&budget, t, l))
			}
		}
	})
	if budget.Exceeded() && len(letters) > 1 {
		return nil, false
	}
	return slices.DeleteFunc(plans, func(p movePlan) bool { return p.done || p.stays }), true
}

// concernsAll reports whether any other letter would have met an error too.
func (w *deadLetterWorker) concernsAll(err error) bool {
	if e, ok := errors.AsType[*client.Error](err); ok && e.Retryable && !errors.Is(err, client.ErrStoreFull) {
		return true
	}
	return w.ctx.Err() != nil || slices.ContainsFunc([]error{
		client.ErrOutcomeUnknown, client.ErrFenced, client.ErrReadOnly, client.ErrSuspended, client.ErrOverloaded, client.ErrTimeout, client.ErrUnavailable,
	}, func(general error) bool { return errors.Is(err, general) })
}

// commitMoves stores the copies of letters and acknowledges the letters in one transaction, so each moves exactly once.
// For the gateway's own client, the reserve has no bound: letters count for byte_limit, and must not wait for each other's room.
func (w *deadLetterWorker) commitMoves(plans []movePlan) error {
	tx, size := w.c.Tx().NoWait().MustBeWanted().Fenced(w.fence).UseReserve(), 0
	for _, p := range plans {
		buffers, err := w.ownBuffers(p)
		if err == nil && len(p.routed.Delayers) > 0 {
			err = w.EnsureDelayed(w.ctx)
		}
		if err != nil {
			return err
		}
		for _, c := range append(p.copies, p.copiesFor(buffers, p.routed.Len())...) {
			size += c.Size()
			if size > MaxTogether {
				return errTooManyCopies
			}
			c.AddTo(tx, w.Messages)
		}
		if p.buffer == nil {
			tx.Ack(p.delivery)
		} else {
			tx.AckStored(p.stored)
		}
	}
	if _, err := tx.Commit(w.ctx); err != nil {
		return err
	}
	for _, p := range plans {
		p.done = true
		switch dropped := len(p.copies)+len(p.buffers) == 0; {
		case p.origin.HasDelayed():
			if dropped && w.Unrouted != nil {
				w.Unrouted(p.delayedBy, p.Key)
			}
		case dropped:
			w.Dropped.Add(1)
			w.dropped[p.origin.FromID]++
		case p.routed.Len() > 0 && p.origin.ToID == "":
			w.Moved.Add(1)
		}
	}
	return nil
}
