package amqp

import (
	"fmt"
	"slices"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/amqp/internal/channelstate"
	"github.com/perdure/perdure/internal/amqp/wire"
)

// commitWait is how long the publishes of a transaction wait for their commit. Afterwards the channel reads the head, while the client still works.
const commitWait = 2 * time.Millisecond

// A message of a transaction gets its route when it is published, as in RabbitMQ.
// But only the commit can prove that a cached route was current, and it may come much later.
//
// So a channel postpones the first publishes of a transaction, as if it had not read them yet. If tx.commit follows at once, it publishes them optimistically.
// It takes them up in the usual way before any method but a settlement, after an abort, and after commitWait.
//
// For example, "publish, ack, commit" is one transaction. With "publish, unbind, commit", the message gets its route before the binding is removed.
type postponed struct {
	optimisticPublish
	timer *time.Timer
}

// postpone is publish within a transaction.
func (ch *channel) postpone(run []*publish) error {
	ch.mu.Lock()
	kept, _, _ := ch.mu.state.Transaction() // it fails only without a transaction
	ch.mu.Unlock()
	if len(kept) > 0 || !ch.routeOptimistically(&ch.postponed.optimisticPublish, run) {
		earlier := ch.takePostponed().run
		ch.unroute(earlier)
		if len(earlier) > 0 {
			run = append(earlier, run...)
		}
		return ch.publishCurrent(run)
	}
	if ch.postponed.timer == nil {
		ch.postponed.timer = time.AfterFunc(commitWait, func() {
			ch.submit(command{do: func() error { return nil }}) // see resumeBefore
		})
	}
	return nil
}

func (ch *channel) takePostponed() optimisticPublish {
	p := ch.postponed
	ch.postponed = postponed{}
	if p.timer != nil {
		p.timer.Stop()
	}
	return p.optimisticPublish
}

// resumeBefore takes up the postponed publishes, unless they can wait during a command.
func (ch *channel) resumeBefore(cmd command) {
	if len(ch.postponed.run) == 0 || cmd.publish != nil {
		return
	}
	if cmd.method == nil || !slices.Contains([]wire.ID{wire.BasicAck, wire.BasicNack, wire.BasicReject, wire.TxCommit}, cmd.method.ID) {
		ch.fail(ch.resume(ch.takePostponed()), wire.BasicPublish)
	}
}

// resume adds the messages of an optimistic publish to the transaction, with current routes.
func (ch *channel) resume(op optimisticPublish) error {
	ch.unroute(op.run)
	return ch.publishCurrent(op.run)
}

// commitPostponed is commit for a transaction that may have postponed publishes. It then has no others.
func (ch *channel) commitPostponed(m *wire.Method) (*wire.Method, error) {
	err := ch.awaitEarlierPublishes()
	if err != nil {
		return nil, err
	}
	op := ch.takePostponed()
	if len(op.run) == 0 {
		return ch.commit(m)
	}
	ch.mu.Lock()
	_, settlements, _ := ch.mu.state.Transaction() // it fails only without a transaction
	ch.mu.Unlock()
	receipts, err := ch.commitWithAcks(op, settlements)
	if hadNoEffect(err) {
		if err := ch.resume(op); err != nil {
			return nil, amqpError(err, wire.BasicPublish)
		}
		return ch.commit(m)
	}
	defer ch.release(op.run)
	ch.conn.gateway.counts.published.Add(uint64(len(op.run)))
	if err != nil {
		return nil, fmt.Errorf("the transaction has either taken effect as a whole, or not at all: %w", err)
	}
	ch.mu.Lock()
	ch.mu.state.Committed()
	ch.apply(settlements)
	for _, p := range op.run {
		p.routed = slices.ContainsFunc(receipts[:len(p.copies)], func(r client.Receipt) bool { return !r.Unwanted })
		receipts = receipts[len(p.copies):]
		ch.reportRoute(p)
	}
	ch.mu.Unlock()
	ch.flush()
	return &wire.Method{ID: wire.TxCommitOK}, nil
}

// commitWithAcks is commitOptimistic together with the acknowledgements among some settlements. Only the client that holds a message can acknowledge it.
func (ch *channel) commitWithAcks(op optimisticPublish, settlements []settlement) ([]client.Receipt, error) {
	var acks []client.Delivery
	for _, s := range settlements {
		if s.Verdict == channelstate.Ack {
			acks = append(acks, s.Delivery.Delivery)
		}
	}
	shared := ch.conn.sharedClient()
	if len(acks) == 0 {
		return shared.commitOptimistic(ch.conn, op)
	}
	c, err := ch.conn.ownClient()
	if err != nil {
		return nil, errNotAttempted
	}
	tx, began := ch.host.ExpectRoutes(c.Tx().NoWait().Ack(acks...), op.revision), time.Now()
	op.addTo(tx)
	receipts, err := ch.host.Commit(ch.conn.publishContext(), tx)
	shared.optimistic.note(began, err)
	ch.conn.gateway.counts.optimistic.add(len(op.run), err)
	return receipts, err
}
