package amqp

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/longlock"
)

// In a full store, a result without confirms may need the room of its job. But the acknowledgement of that job waits for all earlier
// results of its connection, on any channel. Only one transaction with these results and the acknowledgement can end that wait.
//
// So an outbox offers its first steps to the other channels while it pauses. The invariant: a transaction has a beginning of each
// outbox, and no outbox continues while a transaction has its steps. So each copy is stored once, in the order of its channel.
//
// For example, the reader gets "result on channel 1, result on channel 2, ack, ack". The store refuses the first result, and channel 1
// pauses. The store refuses the second one too, and channel 2 commits all four. Channel 1 finds that outcome after its pause.
type pausedOutboxes struct {
	longlock.Mutex // held during such a transaction; it comes before the locks of channels
	offers         []*offer

	tried map[uint64]bool // the last publishes of the transactions with several offers
	since time.Time       // of the first of these
}

// mayTry reports whether several offers may be tried up to a publish now. A refused transaction also costs its bytes in the log,
// so the channels must not all repeat it.
func (p *pausedOutboxes) mayTry(last uint64) bool {
	if time.Since(p.since) >= lastRetry {
		p.tried, p.since = map[uint64]bool{}, time.Now()
	}
	again := p.tried[last]
	p.tried[last] = true
	return !again
}

// offer has the first steps of an outbox. All their copies have one endpoint.
type offer struct {
	steps    []outboxStep
	endpoint string

	done int   // how many of the steps a transaction has covered
	err  error // the outcome of that transaction
}

func (ch *channel) newOffer(steps []outboxStep) *offer {
	n, _, first := ch.nextTransaction(steps, outboxCopies, maxAhead)
	return &offer{steps: steps[:n], endpoint: first.endpoint}
}

// through returns the steps of the publishes up to a number.
func (o *offer) through(number uint64) []outboxStep {
	n := slices.IndexFunc(o.steps, func(s outboxStep) bool { return s.number > number })
	if n < 0 {
		return o.steps
	}
	return o.steps[:n]
}

// mergeOffers returns the steps of the publishes up to a number, in the order in which the gateway has read them.
func mergeOffers(offers []*offer, number uint64) (steps []outboxStep) {
	for _, o := range offers {
		steps = append(steps, o.through(number)...)
	}
	slices.SortStableFunc(steps, func(a, b outboxStep) int { return cmp.Compare(a.number, b.number) })
	return steps
}

// pauseOutbox waits after a store has refused the first copy for now. It returns how many steps have their outcome afterwards.
func (ch *channel) pauseOutbox(steps []outboxStep, wait *storeWait, refusal error) int {
	own, paused := ch.newOffer(steps), &ch.conn.paused
	paused.Lock()
	paused.offers = append(paused.offers, own)
	paused.Unlock()
	continues := wait.pause(own.endpoint, refusal)
	paused.Lock()
	paused.offers = slices.DeleteFunc(paused.offers, func(o *offer) bool { return o == own })
	paused.Unlock()
	switch {
	case own.done > 0:
		failCopies(steps[:own.done], own.err)
		wait.end()
	case !continues:
		failCopies(steps, errGivenUp(refusal))
		return len(steps)
	}
	return own.done
}

// acksFor returns the acknowledgements that may join a transaction with some steps. One for a deleted queue would make it fail.
func (ch *channel) acksFor(steps []outboxStep, endpoint string) []waitingSettlement {
	acks := ch.conn.order.acksBehind(endedBy(steps), endpoint)
	ch.host.View(func(t *topology.Topology) {
		acks = slices.DeleteFunc(acks, func(s waitingSettlement) bool { return s.Delivery.sub.deletedIn(t) })
	})
	return acks
}

// storeWithAcks follows a refusal of the first n steps for lack of room. It tries them together with the acknowledgements that wait for
// them, and with the other steps before these. It returns the number of its steps and their outcome, or n and full if nothing has happened.
func (ch *channel) storeWithAcks(steps []outboxStep, n int, full error) (int, error) {
	if steps[0].number == 0 { // no acknowledgement waits for a publish with confirms
		return n, full
	}
	own, paused := ch.newOffer(steps), &ch.conn.paused
	paused.Lock()
	defer paused.Unlock()
	offers := []*offer{own}
	for _, o := range paused.offers {
		if o.done == 0 && o.endpoint == own.endpoint && o.steps[0].number != 0 {
			offers = append(offers, o)
		}
	}
	acks := ch.acksFor(mergeOffers(offers, math.MaxUint64), own.endpoint)
	if len(acks) == 0 {
		return n, full
	}
	// The earliest acknowledgement needs the fewest results. But if the workers overlap, only all their jobs make enough room.
	slices.SortFunc(acks, func(a, b waitingSettlement) int { return cmp.Compare(a.after, b.after) })
	ends := []uint64{acks[0].after, acks[len(acks)-1].after}
	ends = slices.DeleteFunc(ends, func(after uint64) bool { return after < steps[0].number }) // other outboxes try these
	for i := range ends {
		ends[i] = max(ends[i], steps[n-1].number)
	}
	for _, last := range slices.Compact(ends) {
		if len(offers) > 1 && !paused.mayTry(last) {
			continue
		}
		together := mergeOffers(offers, last)
		err := ch.storeSteps(together, ch.acksFor(together, own.endpoint))
		if err != nil && !errors.Is(err, client.ErrOutcomeUnknown) {
			continue // the cause may also be a later copy
		}
		for _, o := range offers {
			o.done, o.err = len(o.through(last)), err
		}
		return own.done, err
	}
	return n, full
}
