package client

import (
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/message"
)

// The server counts a message as delivered when it sends it. But the message may wait in the
// subscription's queue for long, and the program may never see it. Such a delivery must not fail,
// because a durable gives messages up after max_deliveries failures. So the client does this:
//
//   - It extends the ack_timeout of waiting messages, and starts it again when the program gets one.
//   - If the program takes no message for a whole ack_timeout, the client releases the waiting
//     ones to other subscribers. It grants no credit until the program asks for a message again.
//   - When the subscription closes, the client names the messages that the program has begun.

const (
	// renewals is how often waiting messages are extended within one ack_timeout.
	renewals = 4
	// briefWait is a time in the queue that is not worth an extension.
	briefWait = 5 * time.Millisecond
)

// prefetch is what a stream knows of its waiting messages. The subscription's lock guards it.
type prefetch struct {
	timer *time.Timer   // makes the sender call renew
	every time.Duration // of the timer; 0 while it is stopped
	took  time.Time     // when the program last got a message with a timeout
}

func newPrefetch() prefetch {
	p := prefetch{timer: time.NewTimer(time.Hour)}
	p.timer.Stop()
	return p
}

// watch makes the timer end in time for c.
func (p *prefetch) watch(c *chunk) {
	if every := c.timeout / renewals; p.every == 0 || every < p.every {
		p.every = every
		p.timer.Reset(every)
	}
}

// prefetched records a chunk that has arrived. The caller holds the lock.
func (s *Subscription) prefetched(c *chunk) {
	p := &c.link.prefetch
	if c.timeout > MaxNackDelay {
		c.timeout = 0 // servers refuse so long an extension
	}
	if c.timeout > 0 {
		c.arrived = time.Now()
		p.watch(c)
	}
}

// begin starts the ack_timeout of a message that the program gets now. The caller holds the lock.
func (s *Subscription) begin(d Delivery) {
	p := &d.c.link.prefetch
	s.resumeCredit()
	if p.took = time.Now(); p.took.Sub(d.c.arrived) < briefWait {
		return
	}
	s.flushLater()
	s.mu.ledger.extend(d.id, d.c.timeout)
}

// resumeCredit grants credit again, because the program asks for messages. The caller holds the lock.
func (s *Subscription) resumeCredit() {
	if s.mu.credit.Stalled() {
		s.mu.credit.Resume()
		s.nudgeLocked()
	}
}

// renew extends or releases the messages of a stream that the program has not got yet.
func (s *Subscription) renew(l *subscribeLink) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := &l.prefetch
	p.every = 0
	for c := range s.mu.holding.chunks {
		if c.link != l || c.timeout == 0 || c.next == c.count {
			continue
		}
		idle := s.mu.waiting == 0 && (s.mu.credit.Stalled() || min(time.Since(p.took), time.Since(c.arrived)) >= c.timeout)
		c.unsettled(c.next, c.count, func(pos int, id message.ID) {
			if !idle {
				s.mu.ledger.extend(id, c.timeout)
				p.watch(c)
				return
			}
			s.mu.credit.Stall()
			s.drop(c, pos)
			s.mu.ledger.nack(nack{idRange: idRange{id, id}, release: true})
		})
	}
}

// begun returns the messages that the program has got and not settled. It returns nil if they do not
// fit into a frame, or if the program abandons them. The server takes that for a crash.
func (s *Subscription) begun() *perdurepb.Begun {
	s.mu.Lock()
	defer s.mu.Unlock()
	var ids idRanges
	s.mu.holding.begun(func(_ *chunk, _ int, id message.ID) { ids.add(id) })
	if ids = ids.normal(); len(ids) > rangesPerFrame || s.mu.ending == crashing {
		return nil
	}
	b := new(perdurepb.Begun)
	for _, r := range ids {
		b.Ids = append(b.Ids, uint64(r.first), uint64(r.last))
	}
	return b
}
