package amqp

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/amqp/internal/channelstate"
	"github.com/perdure/perdure/gateway/amqp/internal/vhost"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/message"
)

// A worker without confirms publishes its result, and acknowledges its job at once. It never repeats that publish. If the gateway
// applied the acknowledgement and then lost the result, the job would be in neither queue.
//
// So a channel without confirms has an outbox, with its publishes and settlements in the client's order. A settlement takes effect
// only after all earlier publishes are stored, or in one transaction with them. If a publish is lost, the gateway drops the later
// settlements, and their messages come again.
//
// For example, the outbox has "result 1, ack 1, result 2, ack 2". The gateway stores both results in one transaction, and then applies
// both acknowledgements. If the store is full, it commits all four together. If the store is read-only, all four wait.
//
// An outbox has one transaction under way. So no later message can pass one that the store has refused.
type outbox struct {
	steps   []outboxStep  // the input memory bounds the publishes, and the prefetch bounds the settlements
	fields  int64         // the fieldBytes of its publishes
	acked   chan struct{} // tells of a new settlement, which may make room
	settled chan struct{} // if the channel waits for its settlements: closed when none is left
	dropped []settlement  // those that came after a lost publish
	invalid bool          // the store has refused a message for what it is, so a repeat of its job would fail again
}

// outboxStep is one of: a copy to store, the end of a publish after all its copies, or a settlement.
type outboxStep struct {
	copy       routedCopy
	end        *publish
	settlement *settlement
}

func (s outboxStep) isCopy() bool       { return s.copy.publish != nil }
func (s outboxStep) isSettlement() bool { return s.settlement != nil }

// makesRoom reports whether the step is an acknowledgement that can join a transaction for an endpoint.
func (s outboxStep) makesRoom(endpoint string) bool {
	w := s.settlement
	return w != nil && w.Verdict == channelstate.Ack && w.Delivery.sub.endpoint == endpoint
}

// addToOutbox adds routed publishes to the outbox.
func (ch *channel) addToOutbox(run []*publish) {
	ch.mu.Lock()
	o := &ch.mu.outbox
	for _, p := range run {
		for _, c := range p.copies {
			o.steps = append(o.steps, outboxStep{copy: routedCopy{p, c}})
		}
		o.steps = append(o.steps, outboxStep{end: p})
		o.fields += p.fieldBytes()
	}
	ch.unstored.Add(len(run))
	if ch.mu.confirming == nil {
		ch.mu.confirming, o.acked = make(chan struct{}), make(chan struct{}, 1)
		ch.unstored.Add(1) // a method that waits for the publishes also waits for the settlements behind them
		ch.conn.working.Go(ch.emptyOutbox)
	}
	crowded := o.fields > maxAhead
	ch.mu.Unlock()
	if crowded {
		ch.unstored.Wait()
	}
}

// applyInOrder is apply for settlements that must not pass the outbox. The caller holds the lock.
func (ch *channel) applyInOrder(settlements []settlement) {
	o := &ch.mu.outbox
	if len(o.steps) == 0 {
		ch.applyUnlessLost(settlements...)
		return
	}
	for _, s := range settlements {
		o.steps = append(o.steps, outboxStep{settlement: &s})
	}
	select {
	case o.acked <- struct{}{}:
	default:
	}
}

// applyUnlessLost applies settlements whose earlier publishes all have an outcome. The caller holds the lock.
func (ch *channel) applyUnlessLost(settlements ...settlement) {
	if ch.mu.lost == nil || ch.mu.state.Confirming() {
		ch.apply(settlements)
		return
	}
	ch.mu.outbox.dropped = append(ch.mu.outbox.dropped, settlements...)
}

// emptyOutbox runs while the outbox has steps. After a refusal it continues with a single copy, and doubles that number after each success.
func (ch *channel) emptyOutbox() {
	defer ch.unstored.Done()
	most, pause := outboxCopies, firstRetry
	for steps := ch.finishSteps(nil); len(steps) > 0; {
		n, copies := nextTransaction(steps, most)
		err := ch.storeSteps(steps[:n], false)
		lost := ch.loss() != nil || len(copies) > 0 && copies[0].err != nil // then no acknowledgement may take effect, and the channel must close
		if errors.Is(err, client.ErrStoreFull) && !lost {
			n, err = ch.storeWithAcks(steps, n, err)
		}
		switch {
		case err == nil:
			most, pause = min(2*most, outboxCopies), firstRetry
		case errors.Is(err, client.ErrOutcomeUnknown):
			failCopies(steps[:n], err)
		case len(copies) > 1:
			most, n = 1, 0
		case copies[0].refusedByQueue(err):
			copies[0].refused = true
			if len(copies[0].Copy.Queues) > 1 {
				steps = ch.leaveOut(vhost.RefusingQueue(err))
				most = 1
				continue
			}
		case lost, !isAny(err, client.ErrStoreFull, client.ErrReadOnly, client.ErrOverloaded):
			failCopies(steps[:n], err)
		case ch.awaitRetry(pause):
			most, n, pause = 1, 0, min(2*pause, lastRetry)
		default:
			n = len(steps)
			failCopies(steps, wire.Errorf(wire.ConnectionForced, "the connection ends, and its messages were not stored: %v", err))
		}
		steps = ch.finishSteps(steps[:n])
	}
}

// leaveOut takes a queue out of the first copy of the outbox, and returns the steps.
func (ch *channel) leaveOut(queue string) []outboxStep {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	steps := ch.mu.outbox.steps
	first := &steps[slices.IndexFunc(steps, outboxStep.isCopy)].copy
	first.Copy = first.Without(queue)
	return steps
}

// nextTransaction returns how many steps the next transaction covers, and their copies. These are at most so many, and have one endpoint.
func nextTransaction(steps []outboxStep, most int) (n int, copies []routedCopy) {
	size, settles := 0, false
	for i, s := range steps {
		settles = settles || s.isSettlement()
		if !s.isCopy() {
			continue
		}
		size += s.copy.Size()
		if len(copies) > 0 && (len(copies) == most || size > maxAhead || s.copy.endpoint != copies[0].endpoint) {
			return i, copies
		}
		if settles && s.copy.ByteLimited { // the limit of its queue must not count a message that the client has settled before
			return i, copies
		}
		copies = append(copies, s.copy)
	}
	return len(steps), copies
}

// storeSteps stores the copies among some steps in one transaction, which does not wait for room. For a worker at a full store,
// it also has their acknowledgements, and may use the reserve.
func (ch *channel) storeSteps(steps []outboxStep, worker bool) error {
	first := slices.IndexFunc(steps, outboxStep.isCopy)
	if first < 0 {
		return nil
	}
	c, _, err := ch.conn.sharedClient().open(ch.conn.gateway, false)
	if worker {
		c, err = ch.conn.ownClient()
	}
	if err != nil {
		return err
	}
	if slices.ContainsFunc(steps, func(s outboxStep) bool { return s.copy.Refusable || s.copy.ByteLimited }) {
		ch.flush() // an acknowledgement makes room in its queue
	}
	tx, endpoint, batch := c.Tx().NoWait(), steps[first].copy.endpoint, 0
	if worker {
		tx.UseReserve()
	}
	for _, s := range steps {
		switch {
		case worker && s.makesRoom(endpoint):
			tx.Ack(s.settlement.Delivery.Delivery)
		case !s.isCopy():
		case batch >= batchBytes: // this ends the batch
			tx.PublishAlone(endpoint, s.copy.Copy.Message)
			batch = 0
		default:
			s.copy.AddTo(tx, endpoint)
			batch += s.copy.Size()
		}
	}
	receipts, err := ch.host.Commit(ch.conn.publishContext(), tx)
	if err != nil {
		return err
	}
	for _, s := range steps {
		if s.isCopy() {
			ch.stored(s.copy, receipts[0])
			receipts = receipts[1:]
		}
	}
	return nil
}

// storeWithAcks follows a refusal of the first n steps for lack of room. It tries them again with their acknowledgements. If they have none,
// it adds the steps up to the next ones. It returns the number of steps and their outcome, or n and full if nothing has happened.
func (ch *channel) storeWithAcks(steps []outboxStep, n int, full error) (int, error) {
	limit, copies := nextTransaction(steps, outboxCopies)
	makesRoom := func(s outboxStep) bool { return s.makesRoom(copies[0].endpoint) }
	end := slices.IndexFunc(steps[:limit], makesRoom)
	if end < 0 && ch.holdsUpSettlements() {
		return n, ch.storeSteps(steps[:n], true)
	}
	if end < 0 {
		return n, full
	}
	end = max(end, n)
	for end < limit && !steps[end].isCopy() {
		end++
	}
	err := ch.storeSteps(steps[:end], true)
	if err == nil || errors.Is(err, client.ErrOutcomeUnknown) {
		return end, err
	}
	if errors.Is(err, client.ErrStoreFull) && !slices.ContainsFunc(steps[:end], func(s outboxStep) bool { return s.copy.refusedByQueue(err) }) {
		return n, full
	}
	// The cause is a later copy, or an acknowledgement whose queue was deleted. So the first copy goes ahead alone.
	first := slices.IndexFunc(steps, outboxStep.isCopy) + 1
	if slices.ContainsFunc(steps[first:n], outboxStep.isCopy) {
		return n, full // the caller tries a single one next
	}
	return first, ch.storeSteps(steps[:first], true)
}

// holdsUpSettlements reports whether a settlement may wait for the outbox: in it, behind a method, or unread in the socket.
// One that cannot join the transaction, such as a rejection, makes its room just afterwards.
func (ch *channel) holdsUpSettlements() bool {
	unread := ch.conn.inputMemory.stopsReader()
	ch.mu.Lock()
	defer ch.mu.Unlock()
	return slices.ContainsFunc(ch.mu.outbox.steps, outboxStep.isSettlement) || (unread || ch.mu.changing > 0) && ch.mu.state.Unsettled() > 0
}

// refusedByQueue tells the limit of a queue with reject-publish from a full store. Only the first refusal names the queue's durable.
func (p routedCopy) refusedByQueue(err error) bool {
	return p.Refusable && slices.Contains(p.Copy.Queues, vhost.RefusingQueue(err))
}

func failCopies(steps []outboxStep, err error) {
	for _, s := range steps {
		if s.isCopy() {
			s.copy.err = cmp.Or(s.copy.err, err)
		}
	}
}

// awaitRetry waits for a time, or for a new settlement. It reports false if the gateway must give up. A server that stops gives up
// after one more try, so that it still has the time to give the messages back.
func (ch *channel) awaitRetry(pause time.Duration) bool {
	if ch.conn.gateway.stopping.Load() {
		return false
	}
	ctx, cancel := context.WithTimeout(ch.conn.publishContext(), pause)
	defer cancel()
	ch.mu.Lock()
	acked := ch.mu.outbox.acked
	ch.mu.Unlock()
	select {
	case <-acked:
	case <-ctx.Done():
	}
	return ch.conn.publishContext().Err() == nil
}

// settlements returns how many settlements wait.
func (o *outbox) settlements() (n int) {
	for _, s := range o.steps {
		if s.isSettlement() {
			n++
		}
	}
	return n
}

// finishSteps removes the first steps of the outbox, whose copies have their outcomes. It returns the remaining ones.
func (ch *channel) finishSteps(done []outboxStep) []outboxStep {
	var ended []*publish
	for _, s := range done {
		if s.end != nil {
			ended = append(ended, s.end)
		}
	}
	if len(ended) > 0 {
		ch.reportOutcomes(ended)
	}
	ch.mu.Lock()
	defer ch.mu.Unlock()
	o, n := &ch.mu.outbox, len(done)
	for n < len(o.steps) && o.steps[n].isSettlement() {
		n++
	}
	for _, s := range o.steps[:n] {
		if s.isSettlement() {
			ch.applyUnlessLost(*s.settlement)
		}
	}
	for _, p := range ended {
		o.fields -= p.fieldBytes()
		o.invalid = o.invalid || p.err != nil && isAny(p.err, client.ErrMessageTooLarge, client.ErrBatchTooLarge, client.ErrUnwanted)
	}
	clear(o.steps[:n])
	o.steps = o.steps[n:]
	if o.settled != nil && !slices.ContainsFunc(o.steps, outboxStep.isSettlement) {
		close(o.settled)
		o.settled = nil
	}
	if len(o.steps) == 0 {
		close(ch.mu.confirming)
		ch.mu.confirming, o.steps = nil, nil
	}
	return o.steps
}

// endOutbox waits until the outbox of a channel that ends has no settlement left, and gives back the messages of the dropped ones.
// If that takes long, it first gives the unsettled messages to other consumers, who may make the room that is missing.
func (ch *channel) endOutbox(stopped []*consumer) {
	ch.mu.Lock()
	ch.mu.before++ // so the reader adds no settlement from now on
	waits := slices.ContainsFunc(ch.mu.outbox.steps, outboxStep.isSettlement)
	settled := make(chan struct{})
	ch.mu.outbox.settled = settled
	ch.mu.Unlock()
	if waits {
		select {
		case <-settled:
		case <-time.After(blockedTicks * tickEvery):
			ch.interrupt(stopped)
			<-settled
		}
	}
	ch.mu.Lock()
	dropped := len(ch.mu.outbox.dropped) > 0
	ch.mu.Unlock()
	if dropped {
		ch.interrupt(stopped)
	}
}

// interrupt gives back the unsettled messages of a channel that ends, and those of its dropped settlements. The store has held up
// the worker, so none of these deliveries has failed. After an invalid message all have, as with any error of a channel.
func (ch *channel) interrupt(stopped []*consumer) {
	each(stopped, func(k *consumer) { _ = k.sub.SetPrefetch(ch.conn.vhost.ctx, 0) }) // a subscription that has ended gets no messages either
	ch.mu.Lock()
	defer ch.mu.Unlock()
	for _, s := range append(ch.mu.outbox.dropped, ch.mu.state.Recover()...) {
		switch {
		case s.Delivery.instant:
			_ = s.Delivery.Reject(message.ReasonExpired)
		case ch.mu.outbox.invalid:
			_ = s.Delivery.Nack()
		default:
			_ = s.Delivery.Interrupt() // after a failure, the message comes again too
		}
		ch.markUnflushed(s.Delivery.sub)
		ch.unref(s.Delivery.sub)
	}
	ch.mu.outbox.dropped = nil
}
