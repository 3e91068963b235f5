package client

import (
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/message"
)

// A message may expire while it waits in the subscription's queue. The server says how old the
// messages of a frame are, and the client adds the time since their arrival. So their clocks may
// differ. The client does not know whether the time of the store has stood still meanwhile, as in a
// suspension. So it releases the message instead of acknowledging it: the server delivers it again
// if it has not expired there, and counts no failed delivery.

// releasePause is the least time between the arrival of a message and its release. The server lets
// messages expire in steps, and delivers a released one again until the next step. Without the pause,
// it would pass the message back and forth with a waiting program's client at full speed.
const releasePause = 25 * time.Millisecond

// lifetime says when the messages of a chunk expire.
type lifetime struct {
	arrived time.Time
	age     time.Duration // of the messages, at their arrival
	ttl     time.Duration // the message_ttl of the durable; 0 means no limit
	paused  []message.ID  // expired, and waiting for releasePause; the subscription's lock guards it
}

// lifetimeOf returns nil if no message of a frame that arrives now can expire.
func lifetimeOf(d *perdurepb.Delivery) *lifetime {
	l := d.GetLifetime()
	if l == nil {
		return nil
	}
	return &lifetime{arrived: time.Now(), age: time.Duration(l.Age), ttl: time.Duration(l.MessageTtl)}
}

// expired reports whether the time to live of a delivery is over. Its chunk must have a lifetime.
func (d Delivery) expired() bool {
	left, expires := d.timeLeft()
	return expires && left == 0
}

// timeLeft returns the rest of the time to live of a delivery, if it has one. Its chunk must have a lifetime.
func (d Delivery) timeLeft() (time.Duration, bool) {
	l := d.c.lifetime
	own, _, _ := d.c.batch.Control(d.pos)
	ttl := l.ttl
	if own > 0 && (ttl <= 0 || time.Duration(own) < ttl) {
		ttl = time.Duration(own)
	}
	return max(ttl-l.age-time.Since(l.arrived), 0), ttl > 0
}

// releaseExpired gives back a message of the queue that the program has not got. The caller holds
// the lock.
func (s *Subscription) releaseExpired(d Delivery) {
	s.drop(d.c, d.pos)
	l := d.c.lifetime
	l.paused = append(l.paused, d.id)
	if left := releasePause - time.Since(l.arrived); left <= 0 {
		s.releasePaused(d.c)
	} else if len(l.paused) == 1 {
		time.AfterFunc(left, func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.releasePaused(d.c)
		})
	}
}

// releasePaused releases the expired messages of c, unless their stream has ended. The caller holds
// the lock.
func (s *Subscription) releasePaused(c *chunk) {
	if c.link == s.mu.link && s.mu.endErr == nil {
		for _, id := range c.lifetime.paused {
			s.mu.ledger.nack(nack{idRange: idRange{id, id}, release: true})
		}
		s.nudgeLocked()
	}
	c.lifetime.paused = c.lifetime.paused[:0]
}
