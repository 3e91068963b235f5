package amqp

import (
	"errors"
	"fmt"
	"slices"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/amqp/internal/channelstate"
	"github.com/perdure/perdure/gateway/amqp/internal/vhost"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/realm"
)

// memoryPerCommitted is the memory that a server must have for each byte of a transaction. A commit makes several copies,
// which would otherwise make the server short of memory. The transaction would then wait for its own memory.
const memoryPerCommitted = 16

func (ch *channel) rollback(*wire.Method) (*wire.Method, error) {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	publishes, err := ch.mu.state.Rollback()
	ch.dropKept(publishes)
	return &wire.Method{ID: wire.TxRollbackOK}, err
}

// dropKept gives back the memory of publishes that a transaction has kept.
func (ch *channel) dropKept(publishes []*publish) {
	for _, p := range publishes {
		ch.conn.inputMemory.finish(p.cost)
	}
	ch.release(publishes)
}

// awaitEarlierPublishes keeps the settlements of a transaction behind the publishes without confirms on other channels.
func (ch *channel) awaitEarlierPublishes() error {
	if ch.after == 0 {
		return nil
	}
	ch.mu.Lock()
	_, settlements, _ := ch.mu.state.Transaction() // commit reports a channel without a transaction
	ch.mu.Unlock()
	if len(settlements) == 0 {
		return nil
	}
	lost, _ := ch.conn.order.await(ch.after, nil)
	if slices.ContainsFunc(settlements, func(s settlement) bool { return lost.affects(s.Delivery) }) {
		return lost.why
	}
	return nil
}

// commit stores the publishes and acknowledgements of a transaction in one step. Its other settlements follow.
func (ch *channel) commit(*wire.Method) (*wire.Method, error) {
	ch.mu.Lock()
	publishes, settlements, err := ch.mu.state.Transaction()
	ch.mu.Unlock()
	if err != nil {
		return nil, err
	}
	if at, denied := ch.conn.judgeExchanges(publishes); denied != nil { // the transaction may be older than the user's patterns
		return nil, ch.conn.deny(wire.TxCommit, publishes[at].Exchange, denied)
	}
	acks := slices.DeleteFunc(slices.Clone(settlements), func(s settlement) bool { return s.Verdict != channelstate.Ack })
	if len(publishes) == 0 && len(acks) > 0 && ch.conn.gateway.server.Permit(ch.conn.judged(""), realm.MayPublish, acks[0].Delivery.sub.endpoint) != nil {
		acks = nil // a transaction of the store needs that permission, so they follow one by one
	}
	ch.host.View(func(t *topology.Topology) {
		for _, p := range publishes { // a deleted queue may still have its durable
			p.followConsumers(t)
			if !p.native && p.delayed() == 0 && !slices.ContainsFunc(p.copies, func(c vhost.Copy) bool { return slices.ContainsFunc(c.Queues, t.Alive) }) {
				p.copies, p.routed = nil, false
			}
		}
	})
	err = ch.transact(publishes, acks)
	if isAny(err, client.ErrConflict, client.ErrNoSuchDurable, client.ErrDurableDeleted, client.ErrEpochChanged) {
		// The messages of a deleted queue need no acknowledgement. Without publishes, neither do those that another consumer has finished.
		err = ch.host.Read(func(t *topology.Topology) error {
			acks = slices.DeleteFunc(acks, func(s settlement) bool {
				return len(publishes) == 0 || s.Delivery.sub.deletedIn(t)
			})
			return nil
		})
		if err == nil {
			err = ch.transact(publishes, acks)
		}
	}
	if errors.Is(err, client.ErrOutcomeUnknown) {
		return nil, fmt.Errorf("the transaction has either taken effect as a whole, or not at all: %w", err)
	} else if err != nil {
		return nil, fmt.Errorf("the transaction has no effect: %w", err)
	}
	defer ch.reserveReturns(publishes)()
	ch.mu.Lock()
	ch.mu.state.Committed()
	ch.apply(settlements)
	for _, p := range publishes {
		ch.reportRoute(p)
	}
	ch.mu.Unlock()
	ch.dropKept(publishes)
	ch.flush()
	return &wire.Method{ID: wire.TxCommitOK}, nil
}

// followConsumers makes the copies of a publish anew if they depend on the consumers of their queues. Those at the commit count.
func (p *publish) followConsumers(t *topology.Topology) {
	queued := p.copies[:len(p.copies)-p.delayed()]
	if p.native || !slices.ContainsFunc(queued, vhost.Copy.DependsOnConsumers) {
		return
	}
	var queues []string
	for _, c := range queued {
		queues = append(queues, c.Queues...)
	}
	copies, refused := p.Copies(t, slices.DeleteFunc(queues, func(id string) bool { return !t.Alive(id) }))
	p.copies = append(copies, p.copies[len(queued):]...)
	p.refused = p.refused || refused
}

// transact stores publishes and acknowledgements together, and waits for the store.
func (ch *channel) transact(publishes []*publish, acks []settlement) error {
	endpoint := ch.conn.vhost.Messages
	if len(publishes) > 0 {
		endpoint = publishes[0].endpoint
	}
	wait := storeWait{ch: ch}
	defer wait.end()
	for {
		err := ch.transactOnce(publishes, acks)
		atQueueLimit := func(p *publish) bool {
			return slices.ContainsFunc(p.copies, func(c vhost.Copy) bool { return refusedByQueue(c, err) })
		}
		if !mustWait(err) || slices.ContainsFunc(publishes, atQueueLimit) {
			return err
		}
		if !wait.pause(endpoint, err) {
			return errGivenUp(err)
		}
	}
}

func (ch *channel) transactOnce(publishes []*publish, acks []settlement) error {
	if slices.ContainsFunc(publishes, func(p *publish) bool { return p.refused }) {
		return wire.Errorf(wire.PreconditionFailed, "the transaction has no effect: a queue with x-overflow reject-publish has no room")
	}
	if len(acks) == 0 && !slices.ContainsFunc(publishes, func(p *publish) bool { return p.routed }) {
		return nil
	}
	tx, err := ch.conn.beginTx(len(acks) > 0)
	if err != nil {
		return err
	}
	size, sizes, most := 0, map[string]int64{}, ch.conn.gateway.mostCommitted
	for _, p := range publishes {
		if p.delayed() > 0 {
			tx.MustBeWanted() // see errNotDelayed
		}
		for _, c := range p.copies {
			size += c.Size()
			if size > most { // before the copies take memory
				return wire.Errorf(wire.PreconditionFailed, "the transaction has no effect: its messages take more than %d MiB; commit more often", most>>20)
			}
			sizes[p.endpoint] += int64(c.Size())
			if p.storeLimit > 0 && sizes[p.endpoint] > p.storeLimit { // it would wait for ever
				return wire.Errorf(wire.PreconditionFailed, "the transaction has no effect: its messages pass the byte_limit %d of the whole store", p.storeLimit)
			}
			c.AddTo(tx, p.endpoint)
		}
	}
	for _, s := range acks {
		tx.Ack(s.Delivery.Delivery)
	}
	receipts, err := ch.host.Commit(ch.conn.publishContext(), tx)
	for _, p := range publishes {
		if err == nil && p.routed {
			p.routed = slices.ContainsFunc(receipts[:len(p.copies)], func(r client.Receipt) bool { return !r.Unwanted })
			receipts = receipts[len(p.copies):]
		}
	}
	return err
}
