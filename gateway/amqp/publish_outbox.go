package amqp

import (
	"cmp"
	"errors"
	"math"
	"slices"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/amqp/internal/vhost"
)

// A store can refuse a message for now, a queue can refuse it for good, and the messages of a channel must still keep their order.
//
// So a channel has an outbox with its routed publishes. The invariant: at most one transaction is under way, and it begins with the oldest
// copy. After a refusal, the outbox tries that copy alone, and so learns whether it must wait, leave out a queue, or fail.
//
// For example, 500 messages wait for the queues a and b, and b is full. The store refuses all together, and then the first one.
// The outbox takes b out of all 500, and stores them for a.
type outbox struct {
	steps  []outboxStep // the input memory bounds them
	fields int64        // the fieldBytes of its publishes
}

// outboxStep is a copy to store. Without a message, it is the end of a publish after all its copies.
type outboxStep struct {
	*publish
	vhost.Copy
	through *pipeline // that has got the copy, or nil
	sent    client.Future
}

func (s outboxStep) isCopy() bool { return s.Copy.Message != nil }

// refusedByQueue tells the limit of a queue with reject-publish from a full store. Only the first refusal names the queue's durable.
func refusedByQueue(c vhost.Copy, err error) bool {
	return c.Refusable && slices.Contains(c.Queues, vhost.RefusingQueue(err))
}

// addToOutbox adds routed publishes to the outbox.
func (ch *channel) addToOutbox(run []*publish) {
	steps := make([]outboxStep, 0, 2*len(run))
	var fields int64
	for _, p := range run {
		for _, c := range p.copies {
			steps = append(steps, outboxStep{publish: p, Copy: c})
		}
		steps = append(steps, outboxStep{publish: p})
		fields += p.fieldBytes()
	}
	ch.sendAhead(steps)
	ch.mu.Lock()
	o := &ch.mu.outbox
	o.fields += fields
	if len(o.steps) == 0 {
		o.steps = steps
	} else {
		o.steps = append(o.steps, steps...)
	}
	ch.unstored.Add(len(run))
	if ch.mu.storing == nil {
		ch.mu.storing = make(chan struct{})
		ch.unstored.Add(1) // a method that waits for the publishes then finds the channel idle
		ch.conn.working.Go(ch.emptyOutbox)
	}
	crowded := o.fields > maxAhead
	ch.mu.Unlock()
	if crowded {
		ch.unstored.Wait()
	}
}

// emptyOutbox runs while the outbox has steps. After a refusal it continues with a single copy, and doubles that number after each success.
func (ch *channel) emptyOutbox() {
	defer ch.unstored.Done()
	wait := storeWait{ch: ch}
	defer wait.end()
	most, afterSuccess := outboxCopies, outboxCopies
	for steps := ch.finishSteps(nil); len(steps) > 0; {
		done := ch.awaitPipeline(steps)
		if done > 0 {
			steps = ch.finishSteps(steps[:done])
			continue
		}
		n, copies, first := ch.nextTransaction(steps, most, outboxBytes)
		err := ch.storeSteps(steps[:n], nil)
		lost := ch.loss() != nil || copies > 0 && first.err != nil // then no acknowledgement may take effect, and the channel must close
		if errors.Is(err, client.ErrStoreFull) && !lost {
			n, err = ch.storeWithAcks(steps, n, err)
		}
		switch {
		case err == nil:
			most, afterSuccess = afterSuccess, min(2*afterSuccess, outboxCopies)
			wait.end()
		case errors.Is(err, client.ErrOutcomeUnknown):
			failCopies(steps[:n], err)
		case copies > 1:
			n, most, afterSuccess = 0, 1, 2
		case refusedByQueue(first.Copy, err):
			ch.leaveOut(vhost.RefusingQueue(err), first, len(steps))
			n, most, afterSuccess = 0, 1, outboxCopies
			wait.end()
		case lost, !mustWait(err):
			failCopies(steps[:n], err)
		default:
			n = ch.pauseOutbox(steps, &wait, err)
			most, afterSuccess = 1, 2
		}
		steps = ch.finishSteps(steps[:n])
	}
}

// leaveOut follows the refusal of a copy by a full queue. It takes the queue out of those among the first n steps that would not fit either.
// These steps were in the outbox before that refusal, so the client cannot have seen room in the queue since.
func (ch *channel) leaveOut(queue string, refused outboxStep, n int) {
	room := ch.nextSettlement(refused.number, queue)
	ch.mu.Lock()
	defer ch.mu.Unlock()
	o, size := &ch.mu.outbox, len(refused.Copy.Body)
	for i, s := range o.steps[:n] {
		mayFit := s.number > room || s.ByteLimited && len(s.Copy.Body) < size
		if s.Refusable && !mayFit && slices.Contains(s.Queues, queue) {
			s.refused = true
			o.steps[i].Copy = s.Without(queue)
		}
	}
	o.steps = slices.DeleteFunc(o.steps, func(s outboxStep) bool { return s.Refusable && len(s.Queues) == 0 })
}

// nextSettlement returns the number of the publish after which the channel next settles a message of a queue, from a publish on.
func (ch *channel) nextSettlement(from uint64, queue string) uint64 {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	for _, s := range ch.mu.waiting {
		q := s.Delivery.sub.queue
		if s.after >= from && q != nil && q.ID == queue {
			return s.after
		}
	}
	return math.MaxUint64
}

// nextTransaction returns how many steps and copies the next transaction covers, and its first copy. All its copies have one endpoint.
func (ch *channel) nextTransaction(steps []outboxStep, most, mostBytes int) (n, copies int, first outboxStep) {
	size, settles := 0, map[string]uint64{}
	followsSettlement := func(s outboxStep) bool {
		return slices.ContainsFunc(s.Queues, func(queue string) bool {
			if settles[queue] == 0 {
				settles[queue] = ch.nextSettlement(steps[0].number, queue)
			}
			return s.number > settles[queue]
		})
	}
	for i, s := range steps {
		if !s.isCopy() {
			continue
		}
		size += s.Size()
		if s.ByteLimited && followsSettlement(s) { // the limit of its queue must not count a message that the client has settled before
			return i, copies, first
		}
		if copies == 0 {
			first = s
		} else if copies == most || size > mostBytes || s.endpoint != first.endpoint || !s.needsTransaction() {
			return i, copies, first
		}
		copies++
	}
	return len(steps), copies, first
}

// storeSteps stores the copies among some steps in one transaction, together with acknowledgements. It does not wait for room.
func (ch *channel) storeSteps(steps []outboxStep, acks []waitingSettlement) error {
	if !slices.ContainsFunc(steps, outboxStep.isCopy) {
		return nil
	}
	if slices.ContainsFunc(steps, func(s outboxStep) bool { return s.Refusable || s.ByteLimited }) {
		ch.flush() // an acknowledgement makes room in its queue
	}
	tx, err := ch.conn.beginTx(len(acks) > 0)
	if err != nil {
		return err
	}
	for _, s := range acks {
		tx.Ack(s.Delivery.Delivery)
	}
	batch := 0
	for _, s := range steps {
		switch {
		case !s.isCopy():
		case batch >= batchBytes: // this ends the batch
			tx.PublishAlone(s.endpoint, s.Copy.Message)
			batch = 0
		default:
			s.AddTo(tx, s.endpoint)
			batch += s.Size()
		}
	}
	receipts, err := ch.host.Commit(ch.conn.publishContext(), tx)
	if err != nil {
		return err
	}
	for _, s := range steps {
		if s.isCopy() {
			ch.stored(s, receipts[0])
			receipts = receipts[1:]
		}
	}
	return nil
}

// stored takes the receipt that a transaction has given for a copy.
func (ch *channel) stored(s outboxStep, r client.Receipt) {
	switch {
	case r.Unwanted && s.Delayed():
		s.err = cmp.Or[error](s.err, errNotDelayed)
	case r.Unwanted && !s.native:
		s.err = cmp.Or(s.err, ch.unwanted(s.publish))
	default:
		s.routed = !r.Unwanted
	}
}

func failCopies(steps []outboxStep, err error) {
	for _, s := range steps {
		if s.isCopy() {
			s.err = cmp.Or(s.err, err)
		}
	}
}

// endedBy returns the publishes that end among some steps.
func endedBy(steps []outboxStep) (run []*publish) {
	for _, s := range steps {
		if !s.isCopy() {
			run = append(run, s.publish)
		}
	}
	return run
}

// finishSteps removes the first steps of the outbox, whose copies have their outcomes. It returns the remaining ones.
func (ch *channel) finishSteps(done []outboxStep) []outboxStep {
	ended := endedBy(done)
	if len(ended) > 0 {
		ch.reportOutcomes(ended)
	}
	ch.mu.Lock()
	defer ch.mu.Unlock()
	o := &ch.mu.outbox
	for _, p := range ended {
		o.fields -= p.fieldBytes()
	}
	clear(o.steps[:len(done)])
	o.steps = o.steps[len(done):]
	if len(o.steps) == 0 {
		close(ch.mu.storing)
		ch.mu.storing, o.steps = nil, nil
	}
	return o.steps
}
