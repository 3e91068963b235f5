package amqp

import (
	"errors"
	"slices"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/amqp/internal/vhost"
)

// A publish must follow every confirmed binding. A read of the head ensures that, but doubles the time for a client that waits for each message.
//
// So a channel first publishes optimistically. It routes with the cache as it is, and stores the messages on the condition that the routes keep their revision.
// Otherwise the publish aborts without any effect, and the channel reads the head. So only a current cache returns or refuses a message, and nothing starves.
// The channel has nothing else under way, and its worker waits for the outcome. So an abort cannot change the order.
//
// For example, another gateway has just moved a binding from queue a to b. This gateway routes to a, and the log refuses that. The channel
// waits until the cache has the new head, and stores the message for b.
type optimisticPublish struct {
	revision vhost.RoutesRevision
	run      []*publish
	bytes    int // of their copies; at most batchBytes
}

// errNotAttempted says that an optimistic publish was not sent.
var errNotAttempted = errors.New("the server does not publish optimistically now")

// hadNoEffect reports whether the outcome of an optimistic publish lets the channel store its messages in another way.
// The client repeats a transaction under its identity, so an unknown outcome means that its session or its connection has ended.
func hadNoEffect(err error) bool { return err != nil && !errors.Is(err, client.ErrOutcomeUnknown) }

// publishOptimistically tries an optimistic publish outside a transaction. It reports whether the messages have got their outcome.
func (ch *channel) publishOptimistically(run []*publish) bool {
	var op optimisticPublish
	if !ch.routeOptimistically(&op, run) {
		return false
	}
	receipts, err := ch.conn.sharedClient().commitOptimistic(ch.conn, op)
	if hadNoEffect(err) {
		ch.unroute(run)
		return false
	}
	for _, p := range run {
		p.err = err
		if err == nil && slices.ContainsFunc(receipts[:len(p.copies)], isUnwanted) {
			p.err = ch.unwanted(p)
		}
		receipts = receipts[min(len(p.copies), len(receipts)):]
	}
	ch.conn.gateway.counts.published.Add(uint64(len(run)))
	ch.unstored.Add(len(run))
	ch.reportOutcomes(run)
	return true
}

func isUnwanted(r client.Receipt) bool { return r.Unwanted }

// routeOptimistically routes messages with the cache as it is, and adds them to an optimistic publish. If it reports false, it has changed neither.
func (ch *channel) routeOptimistically(op *optimisticPublish, run []*publish) bool {
	revision, bytes := ch.host.RoutesRevision(), op.bytes
	if revision == (vhost.RoutesRevision{}) || op.run != nil && op.revision != revision || !ch.mayBeOptimistic(run) {
		return false
	}
	share := ch.shareKey()
	for _, p := range run {
		p.reserved.share = share
		plain := ch.routesPlainly(p)
		for _, c := range p.copies {
			bytes += c.Size()
		}
		if !plain || bytes > batchBytes || ch.host.RoutesRevision() != revision {
			ch.unroute(run)
			return false
		}
	}
	*op = optimisticPublish{revision, append(op.run, run...), bytes}
	return true
}

// mayBeOptimistic makes the checks that need no route. Large runs share a read of the head well.
//
// A cluster with a standby site gets no optimistic publishes. Its commits may be far slower than its reads, and after a promotion
// a recovery recognizes only repeated batches, and not repeated transactions.
func (ch *channel) mayBeOptimistic(run []*publish) bool {
	var cost int64
	for _, p := range run {
		cost += p.cost
		if p.native || cost > batchBytes {
			return false
		}
	}
	server := ch.conn.gateway.server
	_, denied := ch.conn.judgeExchanges(run)
	return denied == nil && !server.HasStandby(ch.conn.vhost.Messages) && server.Still(ch.conn.user()) == nil && !ch.conn.sharedClient().optimistic.pauses()
}

// routesPlainly routes a message. It reports whether the message has queues, and only the routes decide what becomes of it.
func (ch *channel) routesPlainly(p *publish) bool {
	lacks, err := ch.routeOne(p)
	return err == nil && lacks == 0 && p.routed && !p.refused && p.fits() == nil && p.delayed() == 0 &&
		!slices.ContainsFunc(p.copies, func(c vhost.Copy) bool { return c.Refusable || c.ByteLimited || c.DependsOnConsumers() })
}

// unroute takes back the routes of messages, and the memory for their copies.
func (ch *channel) unroute(run []*publish) {
	for _, p := range run {
		ch.recountCopies(p, 0)
		p.reserved, p.copies, p.routed, p.refused = reservation{}, nil, false, false
	}
}
