package amqp

import (
	"errors"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/amqp/internal/vhost"
)

// copiesAtOnce bounds the copies in one transaction of storeAlone.
const copiesAtOnce = 512

// storeAlone stores the copies that are alone, in transactions of bounded size.
func (ch *channel) storeAlone(run []*publish) {
	var copies []routedCopy
	size := 0
	for _, p := range run {
		for _, c := range p.copies {
			if !p.alone(c) {
				continue
			}
			size += c.Size()
			if len(copies) > 0 && (size > maxAhead || len(copies) == copiesAtOnce) {
				ch.storeCopies(copies)
				copies, size = nil, c.Size()
			}
			copies = append(copies, routedCopy{p, c})
		}
	}
	ch.storeCopies(copies)
}

// storeCopies stores copies in one transaction. After a refusal it halves them until each has its own outcome.
func (ch *channel) storeCopies(copies []routedCopy) {
	receipts, err := ch.commitCopies(copies)
	if err != nil && len(copies) > 1 && !errors.Is(err, client.ErrOutcomeUnknown) {
		ch.storeCopies(copies[:len(copies)/2])
		ch.storeCopies(copies[len(copies)/2:])
		return
	}
	for p := &copies[0]; len(p.Copy.Queues) > 1 && p.refusedByQueue(err); { // the other queues get it, as in RabbitMQ
		p.refused = true
		p.Copy = p.Without(vhost.RefusingQueue(err))
		receipts, err = ch.commitCopies(copies)
	}
	for i, p := range copies {
		switch {
		case err == nil:
			ch.stored(p, receipts[i])
		case p.Refusable && errors.Is(err, client.ErrStoreFull):
			p.refused = true
		default:
			p.err = err
		}
	}
}

func (ch *channel) commitCopies(copies []routedCopy) ([]client.Receipt, error) {
	c, _, err := ch.conn.sharedClient().open(ch.conn.gateway, false)
	if err != nil {
		return nil, err
	}
	tx := c.Tx()
	for _, p := range copies {
		p.AddTo(tx, p.endpoint)
	}
	if len(copies) > 1 || copies[0].Refusable {
		tx.NoWait()
	}
	return ch.host.Commit(ch.conn.publishContext(), tx)
}
