package amqp

import (
	"fmt"
	"slices"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/amqp/internal/channel"
	"github.com/perdure/perdure/internal/amqp/wire"
)

// commitPatience is how long the publishes of a transaction wait for their commit. Afterwards the lane reads the head, while the client still works.
const commitPatience = 2 * time.Millisecond

// A message of a transaction gets its route when it is published, as in RabbitMQ. But only the commit can prove a bet, and it may come much later.
//
// So a lane postpones the first publishes of a transaction, as if it had not read them yet. If tx.commit follows at once, it bets on them.
// It takes them up in the usual way before any method but a settlement, after a lost bet, and after commitPatience.
//
// For example, "publish, ack, commit" is one bet. With "publish, unbind, commit", the message gets its route before the binding is removed.
type postponed struct {
	bet
	timer *time.Timer
}

// postpone is publish within a transaction.
func (l *lane) postpone(run []*publish) error {
	l.mu.Lock()
	kept, _, _ := l.mu.core.Transaction() // it fails only without a transaction
	l.mu.Unlock()
	if len(kept) > 0 || !l.raise(&l.postponed.bet, run) {
		earlier := l.takePostponed().run
		l.unroute(earlier)
		if len(earlier) > 0 {
			run = append(earlier, run...)
		}
		return l.publishCurrent(run)
	}
	if l.postponed.timer == nil {
		l.postponed.timer = time.AfterFunc(commitPatience, func() {
			l.post(command{do: func() error { return nil }}) // see resumeBefore
		})
	}
	return nil
}

func (l *lane) takePostponed() bet {
	p := l.postponed
	l.postponed = postponed{}
	if p.timer != nil {
		p.timer.Stop()
	}
	return p.bet
}

// resumeBefore takes up the postponed publishes, unless they can wait during a command.
func (l *lane) resumeBefore(cmd command) {
	if len(l.postponed.run) == 0 || cmd.publish != nil {
		return
	}
	if cmd.method == nil || !slices.Contains([]wire.ID{wire.BasicAck, wire.BasicNack, wire.BasicReject, wire.TxCommit}, cmd.method.ID) {
		l.fail(l.resume(l.takePostponed()), wire.BasicPublish)
	}
}

// resume adds the messages of a bet to the transaction, with current routes.
func (l *lane) resume(b bet) error {
	l.unroute(b.run)
	return l.publishCurrent(b.run)
}

// commitPostponed is commit for a transaction that may have postponed publishes. It then has no others.
func (l *lane) commitPostponed(m *wire.Method) (*wire.Method, error) {
	b := l.takePostponed()
	if len(b.run) == 0 {
		return l.commit(m)
	}
	l.mu.Lock()
	_, settlements, _ := l.mu.core.Transaction() // it fails only without a transaction
	l.mu.Unlock()
	receipts, err := l.placeWith(b, settlements)
	if hadNoEffect(err) {
		if err := l.resume(b); err != nil {
			return nil, because(err, wire.BasicPublish)
		}
		return l.commit(m)
	}
	defer l.release(b.run)
	l.c.door.counts.published.Add(uint64(len(b.run)))
	if err != nil {
		return nil, fmt.Errorf("the transaction has either taken effect as a whole, or not at all: %w", err)
	}
	l.mu.Lock()
	l.mu.core.Committed()
	l.apply(settlements)
	for _, p := range b.run {
		p.routed = slices.ContainsFunc(receipts[:len(p.copies)], func(r client.Receipt) bool { return !r.Unwanted })
		receipts = receipts[len(p.copies):]
		l.tellRoute(p)
	}
	l.mu.Unlock()
	l.flush()
	return &wire.Method{ID: wire.TxCommitOK}, nil
}

// placeWith is sharedClient.place for a bet with the acknowledgements among some settlements. Only the client that holds a message can acknowledge it.
func (l *lane) placeWith(b bet, settlements []settlement) ([]client.Receipt, error) {
	var acks []client.Delivery
	for _, s := range settlements {
		if s.Verdict == channel.Ack {
			acks = append(acks, s.Delivery.Delivery)
		}
	}
	shared := l.c.sharedClient()
	if len(acks) == 0 {
		return shared.place(l.c, b)
	}
	c, err := l.c.ownClient()
	if err != nil {
		return nil, errNoBet
	}
	tx, began := l.host.Expect(c.Tx().NoWait().Ack(acks...), b.stake), time.Now()
	b.addTo(tx)
	receipts, err := l.host.Commit(l.c.publishing(), tx)
	shared.bets.note(began, err)
	l.c.door.counts.bets.add(len(b.run), err)
	return receipts, err
}
