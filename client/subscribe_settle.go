package client

import (
	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/message"
)

// errReplaced is the error of an acknowledgement whose delivery is from before the
// state of the durable was replaced.
var errReplaced = clienterr.Refusal(ErrEpochChanged, nil, "the durable was rewound, or the content of its store was replaced, "+
	"since the message was delivered; messages that the durable still wants are delivered again")

// givenBack is the outcome of AckSync after Nack.
var givenBack = func() *syncAck {
	a := &syncAck{done: make(chan struct{}), err: clienterr.Refusal(ErrNotOwner, nil, "the message was given back with Nack, and will be delivered again")}
	close(a.done)
	return a
}()

// replaced reports whether the durable has another lineage than the delivery. Then the
// id may name another message.
func (s *Subscription) replaced(d Delivery) bool {
	return d.c.link.history != s.mu.history
}

// continues reports whether the ids of a stream name the same deliveries as those of the stream before.
func continues(before, now *perdurepb.SubscribeOpened) bool {
	return now.Lineage == before.Lineage || now.LastingLineage != 0 && now.LastingLineage == before.LastingLineage && !now.Created
}

// settle acknowledges a delivery. With back it gives the delivery back instead.
func (s *Subscription) settle(d Delivery, back *nack) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.endErr != nil {
		return s.mu.endErr
	}
	if back != nil && back.reject && !s.mu.opened.Rejects { // only from release 0.6
		return clienterr.Refusal(ErrUnsupported, nil,
			"message %v is not rejected: its leader has not heard from all servers of the cluster; start them, or give the message back with Nack", d.id)
	}
	stands := back != nil && d.stands()
	if !s.take(d, back == nil) {
		return nil
	}
	if back != nil && back.reject {
		d.c.answer(d.pos, rejected)
	} else if back != nil {
		d.c.answer(d.pos, givenBack)
	}
	switch {
	case s.replaced(d):
		return nil
	case back == nil:
		s.mu.ledger.ack(d.id)
	case stands:
		back.idRange, back.failed = idRange{d.id, d.id}, d.c.failed(d.pos)
		s.mu.ledger.nack(*back)
		if l := s.mu.link; l != nil && l != d.c.link {
			l.crossed.add(d.id)
		}
	}
	s.flushSoon()
	return nil
}

// settleSync acknowledges a delivery at once. All calls for one delivery return the
// same acknowledgement. If Ack came first, settleSync sends the acknowledgement
// again, because the client did not keep the server's answer.
func (s *Subscription) settleSync(d Delivery) (*syncAck, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if d.c.passed {
		return needless, nil
	}
	if a := d.c.answers[d.pos]; a != nil && !a.vague() {
		return a, nil
	}
	acked := d.c.marked(d.pos)
	err := s.mu.endErr
	if err == nil {
		s.take(d, true)
		if s.replaced(d) {
			err = errReplaced
		}
	}
	switch {
	case err != nil && acked:
		return nil, clienterr.Unknown(err)
	case err != nil:
		return nil, err
	}
	a := s.mu.ledger.sync(idRanges{{d.id, d.id}})
	a.sent = acked
	d.c.answer(d.pos, a)
	s.nudgeLocked()
	return a, nil
}

// take marks a delivery as settled and gives its credit back; false if it was
// settled before.
func (s *Subscription) take(d Delivery, acked bool) bool {
	first, copies := s.takeOne(d, acked)
	if copies {
		s.dropCopies()
	}
	return first
}

// takeOne is take, but the caller calls dropCopies if copies is true.
func (s *Subscription) takeOne(d Delivery, acked bool) (first, copies bool) {
	if !d.c.mark(d.pos) {
		return false, false
	}
	s.mu.handed--
	if s.mu.handed == 0 {
		s.mu.settled.wake()
	}
	if d.c.link == s.mu.link {
		if s.giveBack(d.c, d.pos); acked && d.c.link.crossed.has(d.id) {
			s.mu.echoes.add(d.id)
		}
		return true, false
	}
	kept := d.stands() // so no copy waits in the queue
	if d.c.left == 0 {
		s.mu.holding.remove(d.c)
	}
	s.mu.credit.SettledCarried()
	s.mu.seat.settleCarried()
	s.nudgeLocked()
	if !acked || s.replaced(d) {
		return true, false
	}
	s.mu.echoes.add(d.id) // the present stream may deliver a copy
	return true, !kept || s.cfg.grouped
}

// dropCopies drops the copies of acknowledged messages that have arrived. The
// acknowledgement is sent later than they arrived, so it settles them, too.
func (s *Subscription) dropCopies() {
	for _, c := range s.mu.queue {
		s.dropEchoes(c)
	}
}

// giveBack credits one message of a chunk of the present link.
func (s *Subscription) giveBack(c *chunk, pos int) {
	bytes := c.each
	if c.wasShed(pos) {
		bytes = 0
	}
	if c.left == 0 {
		bytes += c.rest
		s.mu.holding.remove(c)
	}
	s.mu.credit.Settled(bytes)
	s.mu.seat.count(-1)
}

// dropEchoes marks the messages of c that the application has already acknowledged,
// and returns their ids.
func (s *Subscription) dropEchoes(c *chunk) (copies idRanges) {
	if c.passed {
		return nil
	}
	c.unsettled(c.next, c.count, func(pos int, id message.ID) {
		if s.mu.echoes.has(id) {
			s.drop(c, pos)
			copies.add(id)
		}
	})
	return copies
}

// starves reports whether the program has no work, while messages wait for its settlements.
func (s *Subscription) starves() bool { return s.mu.awaited && s.mu.handed == 0 && s.mu.waiting > 0 }

// flushSoon sends settlements at once if they give back half of the credit, or if the program starves.
// Otherwise it sends them within ackDelay.
func (s *Subscription) flushSoon() {
	if s.mu.credit.Urgent() || s.starves() || s.mu.seat.needs(s.mu.credit.Returning().Messages) {
		s.nudgeLocked()
		return
	}
	s.flushLater()
}

// flushLater makes sure of a flush within ackDelay.
func (s *Subscription) flushLater() {
	if !s.mu.timed {
		s.mu.timed = true
		s.mu.timer.Reset(ackDelay)
	}
}

func (s *Subscription) nudge() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.nudgeLocked()
}

func (s *Subscription) nudgeLocked() {
	if s.mu.link != nil {
		s.mu.link.wake.Wake()
	}
}
