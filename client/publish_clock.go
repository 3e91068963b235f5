package client

import (
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
)

// clusterClock is the time of a cluster, as a server has told it. It does not depend on the clock
// of this computer, which may be wrong or be set meanwhile. It is behind by the time that the answer took.
type clusterClock struct {
	told  int64     // ns since 1970; 0 until a server has told it
	heard time.Time // when; it has a monotonic reading
}

func (c *clusterClock) set(told int64) {
	if told != 0 {
		*c = clusterClock{told, time.Now()}
	}
}

func (c *clusterClock) now() time.Time {
	if c.told == 0 {
		return time.Now()
	}
	return time.Unix(0, c.told).Add(time.Since(c.heard))
}

// extend gives the application more time for a delivery.
func (s *Subscription) extend(d Delivery, by time.Duration) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.mu.endErr != nil:
		return s.mu.endErr
	case d.c.marked(d.pos):
		return nil
	case !d.stands():
		return clienterr.Refusal(ErrNotOwner, nil, "the delivery of message %v has ended; the message is delivered again", d.id)
	}
	d.c.note(d.pos).until = time.Now().Add(by)
	s.mu.ledger.extend(d.id, by)
	s.nudgeLocked()
	return nil
}

func extendFrame(list []nack) *perdurepb.SubscribeRequest {
	settle := new(perdurepb.Settle)
	for _, e := range list {
		settle.Extensions = append(settle.Extensions, &perdurepb.Extension{First: uint64(e.first), Last: uint64(e.last), ForMs: milliseconds(e.delay)})
	}
	return &perdurepb.SubscribeRequest{Settle: settle}
}

// milliseconds rounds up.
func milliseconds(d time.Duration) uint64 {
	return uint64((d + time.Millisecond - 1) / time.Millisecond)
}
