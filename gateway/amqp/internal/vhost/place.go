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
	errNoRoute       = errors.New("it has no route, and must not be dropped; bind a queue to its dead letter exchange, " +
		"and run perdure realm upgrade, so that such dead letters wait without tries")
)

// placement says where a letter goes. Without copies and trays, the letter is dropped.
type placement struct {
	*letter
	way    routing.Route
	copies []Copy              // for the queues that get it now, and for delayed exchanges
	trays  []deadletter.Buffer // without ids
	stays  bool                // in its tray
}

// plan decides where a letter goes that is new, or has had no route.
// A letter cannot be refused. So if its route exceeds the budget, it waits for other bindings, whatever its queue promises.
func (m *mover) plan(budget *routing.Budget, t *topology.Topology, l *letter) placement {
	p := placement{letter: l}
	if l.in != nil && l.in.pass != l.pass { // a new route may concern earlier letters too
		p.stays = true
		return p
	}
	p.way = l.route(budget, t)
	waits := deadletter.Buffer{FromID: l.origin.FromID, From: l.origin.From, Kept: l.origin.Kept || budget.Exceeded()}
	switch {
	case l.in != nil && p.way.Len() == 0:
		p.stays = waits.Kept || t.QueueByID(l.origin.ToID) == nil // a promotion may have lost the target, so its letters must stay
	case l.in == nil && waits.Kept && (p.way.Len() == 0 || m.stacks[stackKey{from: waits.FromID}].hasWork()):
		p.way, p.trays = routing.Route{}, []deadletter.Buffer{waits}
	default:
		var open []string
		for _, id := range p.way.Queues {
			if q := t.QueueByID(id); m.full[id] || q.Refuses && q.Roomless() || m.stacks[stackKey{to: id}].hasWork() {
				waits.ToID, waits.To = id, q.Name
				p.trays = append(p.trays, waits)
			} else {
				open = append(open, id)
			}
		}
		p.copies, _ = l.Copies(t, open)
		for _, c := range l.DelayedCopies(p.way) {
			if waits.Kept {
				c.SetBool(deadletter.FieldKept, true)
			}
			p.copies = append(p.copies, c)
		}
	}
	return p
}

// place carries out the plans for letters, in their order. It returns an error that is not the fault of one new letter.
func (m *mover) place(letters []*letter) error {
	for diverted := false; ; {
		plans, ok := m.plans(letters)
		if !ok {
			return m.placeHalves(letters)
		}
		if len(plans) == 0 {
			return nil
		}
		err := m.carryOut(plans)
		if errors.Is(err, client.ErrUnwanted) { // a queue was deleted meanwhile, or a durable
			m.Doubt()
			if err := m.Await(m.Ticket()); err != nil {
				return err
			}
		}
		switch refusing := RefusingQueue(err); {
		case err == nil, m.concernsAll(err):
			return err
		case refusing != "" && !m.full[refusing] && (m.usesTrays() || len(letters) == 1):
			m.full[refusing] = true
		case len(letters) > 1:
			return m.placeHalves(letters)
		case !diverted && m.usesTrays() && !errors.Is(err, client.ErrConflict):
			diverted = true
			for _, id := range plans[0].way.Queues {
				m.full[id] = true
			}
			if len(plans[0].trays) > 0 && errors.Is(err, client.ErrUnwanted) {
				if err := m.survey(); err != nil {
					return err
				}
			}
		case letters[0].in != nil:
			return err
		default:
			m.giveBack(letters[0], err)
			return nil
		}
	}
}

func (m *mover) placeHalves(letters []*letter) error {
	if err := m.place(letters[:len(letters)/2]); err != nil {
		return err
	}
	return m.place(letters[len(letters)/2:])
}

// plans returns the placements of those letters that can leave their durable. It reports false if several letters exceed one budget together.
func (m *mover) plans(letters []*letter) (plans []placement, ok bool) {
	var budget routing.Budget
	m.View(func(t *topology.Topology) {
		m.arrange(t)
		for _, l := range letters {
			if !l.done && !budget.Exceeded() {
				plans = append(plans, m.plan(&budget, t, l))
			}
		}
	})
	if budget.Exceeded() && len(letters) > 1 {
		return nil, false
	}
	return slices.DeleteFunc(plans, func(p placement) bool {
		switch {
		case len(p.trays) == 0 || p.in != nil || m.usesTrays():
		case budget.Exceeded():
			m.giveBack(p.letter, errCostlyRoute)
		case p.way.Len() == 0:
			m.giveBack(p.letter, errNoRoute)
		default:
			m.giveBack(p.letter, client.ErrStoreFull)
		}
		return p.done || p.stays
	}), true
}

// concernsAll reports whether any other letter would have met an error too.
func (m *mover) concernsAll(err error) bool {
	if e, ok := errors.AsType[*client.Error](err); ok && e.Retryable && !errors.Is(err, client.ErrStoreFull) {
		return true
	}
	return m.ctx.Err() != nil || slices.ContainsFunc([]error{
		client.ErrOutcomeUnknown, client.ErrFenced, client.ErrReadOnly, client.ErrSuspended, client.ErrOverloaded, client.ErrTimeout, client.ErrUnavailable,
	}, func(general error) bool { return errors.Is(err, general) })
}

// carryOut stores the copies of letters and acknowledges the letters in one transaction, so each moves exactly once.
// For the door's own client, the reserve has no bound: letters count for byte_limit, and must not wait for each other's room.
func (m *mover) carryOut(plans []placement) error {
	tx, size := m.c.Tx().NoWait().MustBeWanted().Fenced(m.fence), 0
	if m.usesTrays() {
		tx.UseReserve()
	}
	for _, p := range plans {
		trays, err := m.ownTrays(p)
		if err == nil && len(p.way.Delayers) > 0 {
			err = m.EnsureDelayed(m.ctx)
		}
		if err != nil {
			return err
		}
		for _, c := range append(p.copies, p.copiesFor(trays, p.way.Len())...) {
			size += c.Size()
			if size > MaxTogether {
				return errTooManyCopies
			}
			c.AddTo(tx, m.Messages)
		}
		if p.in == nil {
			tx.Ack(p.delivery)
		} else {
			tx.AckStored(p.stored)
		}
	}
	if _, err := tx.Commit(m.ctx); err != nil {
		return err
	}
	for _, p := range plans {
		p.done = true
		switch dropped := len(p.copies)+len(p.trays) == 0; {
		case p.origin.HasDelayed():
			if dropped && m.Unrouted != nil {
				m.Unrouted(p.delayedBy, p.Key)
			}
		case dropped:
			m.Dropped.Add(1)
			m.dropped[p.origin.FromID]++
		case p.way.Len() > 0 && p.origin.ToID == "":
			m.Moved.Add(1)
		}
	}
	return nil
}
