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
	// maxCredit is the most messages that a server grants.
	maxCredit = 1 << 16
)

// RaisePrefetch raises the prefetch to this many messages, or to 65,536 if that is less. It never
// lowers it, and does not wait; see SetPrefetch. A program that keeps its messages unsettled can so ask for more as it goes on.
func (s *Subscription) RaisePrefetch(messages int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.raised = max(s.mu.raised, uint64(min(max(messages, 0), maxCredit)))
	if x := &s.mu.steer; x.set {
		x.prefetch = max(x.prefetch, uint64(min(max(messages, 0), maxCredit)))
	}
	s.widen()
}

// widen grants the credit that the present link lacks for the raised prefetch. The caller holds the lock.
func (s *Subscription) widen() {
	if s.mu.steer.on {
		s.nudgeLocked()
	} else if l := s.mu.link; l != nil && s.mu.window < s.mu.raised {
		more := s.mu.raised - s.mu.window
		s.mu.window += more
		s.mu.out += more
		s.mu.ledger.credited(more, 0)
		l.wake.Wake()
	}
}

// prefetch is what a stream knows of its waiting messages. The subscription's lock guards it.
type prefetch struct {
	timer   *time.Timer   // makes the sender call renew
	every   time.Duration // of the timer; 0 while it is stopped
	took    time.Time     // when the program last got a message with a timeout
	stalled bool          // messages were released, and the program has not asked for one since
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
	if g := &s.mu.ledger; len(g.extended) == 0 && g.unsent == 0 { // else a flush is due already
		s.mu.timer.Reset(ackDelay)
	}
	s.mu.ledger.extend(d.id, d.c.timeout)
}

// resumeCredit grants credit again, because the program asks for messages. The caller holds the lock.
func (s *Subscription) resumeCredit() {
	if l := s.mu.link; l != nil && l.prefetch.stalled {
		l.prefetch.stalled = false
		l.wake.Wake()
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
		idle := s.mu.waiting == 0 && (p.stalled || min(time.Since(p.took), time.Since(c.arrived)) >= c.timeout)
		c.unsettled(c.next, c.count, func(pos int, id message.ID) {
			if !idle {
				s.mu.ledger.extend(id, c.timeout)
				p.watch(c)
				return
			}
			p.stalled = true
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
	if ids = ids.normal(); len(ids) > rangesPerFrame || s.mu.abandons {
		return nil
	}
	b := new(perdurepb.Begun)
	for _, r := range ids {
		b.Ids = append(b.Ids, uint64(r.first), uint64(r.last))
	}
	return b
}
