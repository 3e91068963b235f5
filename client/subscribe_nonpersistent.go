package client

import (
	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/message"
)

// nonPersistentRoom bounds the messages that a subscription holds beside the stored ones, in bytes.
// A program that is that far behind misses the messages that come meanwhile.
const nonPersistentRoom = 4 << 20

// NonPersistent makes a publisher hand its messages to the subscribers that are connected now, and to
// nobody later. Only the leader has them: they are not in the log, have no id, and need no
// acknowledgement. A subscriber that is too slow, or loses its connection, misses some.
// Publisher.Missed and Subscription.Missed count them.
//
// The receipt of such a message says that the leader had it. Receipt.Confirmed is false, and
// Receipt.Interested says whether some connected durable wanted a message of the batch.
func NonPersistent() PublisherOption {
	return publisherOption(func(c *publisherConfig) { c.nonpersistent = true })
}

// Missed returns how many deliveries of non-persistent messages are known to have failed: the
// subscribers of a durable had no room for a message, or the message was refused or lost with the
// connection to the leader.
func (p *Publisher) Missed() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.missed
}

// missed counts the non-persistent messages that a subscription did not get.
type missed struct {
	before uint64 // on earlier streams, or dropped by this client
	stream uint64 // on the present one, as the server says
}

// Missed returns how many non-persistent messages the subscription is known to have missed, because
// the program was too slow or the connection was lost. Those that were published while there was no
// connection are not counted.
func (s *Subscription) Missed() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.missed.before + s.mu.missed.stream
}

// NonPersistent reports whether the message is not stored. Then its id is 0, and acknowledging it has
// no effect.
func (d Delivery) NonPersistent() bool { return d.c != nil && d.c.passed }

// needless is the outcome of AckSync for messages that need no acknowledgement.
var needless = func() *syncAck {
	a := &syncAck{done: make(chan struct{})}
	close(a.done)
	return a
}()

// receivePassed takes a frame of messages that are not stored.
func (s *Subscription) receivePassed(l *subscribeLink, frame *perdurepb.SubscribeResponse) error {
	d := frame.Delivery
	var c *chunk
	if len(frame.Batch) > 0 {
		batch, err := message.ParseBatch(frame.Batch)
		if err != nil || batch.Count() == 0 {
			return clienterr.Temporary(ErrCorrupt, err, "non-persistent messages from server %s: %v", l.Address, err)
		}
		n := batch.Count()
		c = &chunk{
			sub: s, link: l, payload: &payload{batch: batch}, count: n, counts: noCounts, stamp: d.Stamp, passed: true, ids: idRanges{{0, message.ID(n - 1)}},
			left: n, settled: make([]uint64, (n+63)/64), each: d.Bytes / uint64(n), rest: d.Bytes % uint64(n),
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.missed.stream, s.mu.busy = d.Missed, true
	if c == nil || s.mu.err != nil {
		return nil
	}
	s.mu.queue = append(s.mu.queue, c)
	s.passOn()
	return nil
}

// passed settles a message that is not stored when it is handed out. The lock is held.
func (s *Subscription) passed(d Delivery) Delivery {
	d.c.mark(d.pos)
	credit := d.c.each
	if d.c.left == 0 {
		credit += d.c.rest
	}
	s.mu.passed += credit
	s.flushLater()
	d.id = 0
	return d
}

// losePassed counts the messages that are not stored, and that this client drops with the stream. The
// lock is held.
func (s *Subscription) losePassed() {
	s.mu.missed.before += s.mu.missed.stream
	s.mu.missed.stream = 0
	for _, c := range s.mu.queue {
		if c.passed {
			s.mu.missed.before += uint64(c.left)
		}
	}
}
