package client

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/perdure/perdure/internal/recycle"

	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/message"
)

// Delivery is one message that a subscription has delivered to the application. It
// is a small value, and all copies stand for the same delivery. The first call of
// Ack, AckSync, Nack or NackAfter settles it. Later calls change nothing, but
// AckSync still waits for the outcome. The methods of the zero Delivery return zero
// values and ErrInvalidArgument.
type Delivery struct {
	c   *chunk
	id  message.ID
	pos int
}

// errNoDelivery is the error of the zero Delivery.
var errNoDelivery = clienterr.Refusal(ErrInvalidArgument, nil, "this is the zero Delivery, not a received message")

// ID returns the message's id in its store.
//
// Do not give it to another system as an idempotency key: a dead letter returns from a redrive with a
// new id. Let the publisher put a key into the message, such as the number of an order.
func (d Delivery) ID() message.ID { return d.id }

// Stamp returns when the message was stored, by the clock of the cluster.
func (d Delivery) Stamp() time.Time {
	if d.c == nil {
		return time.Time{}
	}
	if e := d.event(); e != nil {
		return stampOf(e.KeyedValue)
	}
	return time.Unix(0, d.c.stamp)
}

// Store returns the name of the message's store.
func (d Delivery) Store() string {
	if d.c == nil {
		return ""
	}
	return d.c.link.opened.Store
}

// Durable returns the name of the durable that delivered the message.
func (d Delivery) Durable() string {
	if d.c == nil {
		return ""
	}
	return d.c.link.opened.Durable
}

// DeliveryCount returns how many times the message was, or may have been, delivered
// before. If it is above 0, the message may already have been processed.
func (d Delivery) DeliveryCount() int {
	if d.c == nil {
		return 0
	}
	failed, possible := countsOf(d.c.counted, d.c.ended, d.c.possible, d.pos)
	return failed + possible
}

// FailedDeliveries returns how many earlier deliveries failed: they ended without an
// acknowledgement, because the program gave the message back, took too long, closed while it
// had the message, or was lost while it had no other one. Limits on deliveries count these.
func (d Delivery) FailedDeliveries() int {
	if d.c == nil {
		return 0
	}
	failed, _ := countsOf(d.c.counted, d.c.ended, d.c.possible, d.pos)
	return failed
}

// LostDeliveries is for gateways; applications can ignore it.
//
// It returns how many earlier deliveries ended with the loss of their subscriber, and have not failed. An example is
// a crash with several messages. Only the present leader counts them, so the number begins at 0 again after a change of leader.
func (d Delivery) LostDeliveries() int {
	if d.c == nil {
		return 0
	}
	lost, _ := countsOf(d.c.counted, d.c.lost, nil, d.pos)
	return lost
}

// countsOf returns how many deliveries of the message at a position have failed, and how many more
// are possible. counted has the positions with counts, ascending.
func countsOf(counted, ended, possible []uint32, pos int) (failed, maybe int) {
	if i, ok := slices.BinarySearch(counted, uint32(pos)); ok {
		return int(at(ended, i)), int(at(possible, i))
	}
	return 0, 0
}

func at(s []uint32, i int) uint32 {
	if i < len(s) {
		return s[i]
	}
	return 0
}

// Message decodes the whole message. The result shares the bytes of the delivery: you may
// keep it, but must not change it. Text, Int, Field and Header read single parts.
func (d Delivery) Message() (message.Message, error) {
	if d.c == nil {
		return message.Message{}, errNoDelivery
	}
	if e := d.event(); e != nil {
		return messageOf(e.KeyedValue, "")
	}
	return d.c.batch.Message(d.pos)
}

// Body returns the body without decoding the rest of the message. It shares the
// bytes of the delivery, as Message does. It is nil if the batch cannot be
// decompressed; then Message returns the error.
func (d Delivery) Body() []byte {
	if d.c == nil {
		return nil
	}
	if e := d.event(); e != nil {
		return bodyOf(e.KeyedValue)
	}
	body, err := d.c.batch.Body(d.pos)
	if err != nil {
		return nil
	}
	return body
}

// Ack acknowledges the message and does not wait. The client sends the
// acknowledgement within about two milliseconds, and again after a reconnect. Ack
// fails only if the subscription has ended; then the message is delivered again.
func (d Delivery) Ack() error {
	if d.c == nil {
		return errNoDelivery
	}
	if d.event() != nil {
		return nil
	}
	return d.c.sub.settle(d, nil)
}

// AckSync acknowledges the message and waits until the acknowledgement is stored.
// Its errors include:
//
//   - ErrNotOwner: another subscriber has the message now, or Nack gave it back. If
//     the message comes back to this subscription, it is delivered again.
//   - ErrEpochChanged: since the delivery, the durable was rewound, a saved state was
//     loaded, or the cluster was formed again.
//   - ErrOutcomeUnknown, joined with the error of ctx: ctx ended first. Call AckSync
//     again to wait for the same acknowledgement.
func (d Delivery) AckSync(ctx context.Context) error {
	if d.c == nil {
		return errNoDelivery
	}
	if d.event() != nil {
		return nil
	}
	a, err := d.c.sub.settleSync(d)
	if err != nil {
		return err
	}
	select {
	case <-a.done:
		return a.err
	case <-ctx.Done():
		return errors.Join(ErrOutcomeUnknown, waited(ctx, d.c.sub.down.or(errUnanswered)))
	}
}

// Nack gives the message back. It is delivered again, to this subscriber or to
// another, with a higher delivery count.
func (d Delivery) Nack() error { return d.NackAfter(0) }

// MaxNackDelay is the longest delay that NackAfter accepts.
const MaxNackDelay = 365 * 24 * time.Hour

// NackAfter gives the message back, to be delivered again after the delay. The
// delay is at most MaxNackDelay and is rounded up to milliseconds. A negative delay
// counts as 0.
func (d Delivery) NackAfter(delay time.Duration) error {
	if d.c == nil {
		return errNoDelivery
	}
	if delay > MaxNackDelay {
		return clienterr.Refusal(ErrInvalidArgument, nil, "a delay of %v: at most %v", delay, MaxNackDelay)
	}
	if d.event() != nil {
		return clienterr.Refusal(ErrInvalidArgument, nil, "durable %s delivers each value once: it cannot be given back", d.Durable())
	}
	return d.c.sub.settle(d, &nack{delay: max(delay, 0)})
}

// Release gives the message back, as Nack does, but not as a failed delivery: it counts for no
// limit on deliveries, and waits for no back-off. Use it if the subscriber cannot begin with the
// message now.
func (d Delivery) Release() error { return d.release(false) }

// Interrupt is Release for a message that the program may have begun, for example when it stops.
// The next delivery has a higher DeliveryCount.
func (d Delivery) Interrupt() error { return d.release(true) }

func (d Delivery) release(begun bool) error {
	if d.c == nil {
		return errNoDelivery
	}
	if d.event() != nil {
		return nil
	}
	return d.c.sub.settle(d, &nack{release: true, begun: begun})
}

// Extend gives the subscriber more time for the message: it must settle it within this time from
// now on, instead of the durable's ack_timeout from the delivery on. Extend may be called again
// and again. It does nothing if the message was settled already, or if the durable has no
// ack_timeout. It does not wait for the server. The error is ErrNotOwner if the client knows
// that the delivery has ended.
func (d Delivery) Extend(by time.Duration) error {
	if d.c == nil {
		return errNoDelivery
	}
	if d.event() != nil {
		return nil
	}
	if by <= 0 || by > MaxNackDelay {
		return clienterr.Refusal(ErrInvalidArgument, nil, "an extension by %v: more than 0, and at most %v", by, MaxNackDelay)
	}
	return d.c.sub.extend(d, by)
}

// Shed is for gateways; applications can ignore it.
//
// It says that the program no longer needs the content of the message. The message then counts no longer for PrefetchBytes. The
// subscription still holds it, and it counts for the prefetch. Settle it as usual, also in a transaction.
//
// After Shed, do not call the methods that read the content, such as Message, Body and Field. Their earlier results stay valid. Messages
// that arrived together share their memory, and the client frees it when the program has shed all of them.
func (d Delivery) Shed() {
	c := d.c
	if c == nil || c.passed || c.events != nil {
		return
	}
	s := c.sub
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.wasShed(d.pos) {
		return
	}
	if c.shed == nil {
		c.shed = make([]uint64, len(c.settled))
	}
	c.shed[d.pos/64] |= 1 << (d.pos % 64)
	if c.forgo(); c.marked(d.pos) || c.link != s.mu.link {
		return // a settlement or a new stream has returned the credit
	}
	s.mu.credit.Shed(c.each)
	s.flushSoon()
}

func (c *chunk) wasShed(pos int) bool { return c.shed != nil && c.shed[pos/64]&(1<<(pos%64)) != 0 }

// forgo counts a message whose content nobody reads any more. It frees the batch with the last one.
func (c *chunk) forgo() {
	if c.forgone++; c.forgone == c.count {
		recycle.Give(c.memory)
		c.payload = noPayload
	}
}

// maxReason is the longest reason that servers accept, in bytes.
const maxReason = 1024

// rejected is the outcome of AckSync after Reject.
var rejected = func() *syncAck {
	a := &syncAck{done: make(chan struct{}), err: clienterr.Refusal(ErrNotOwner, nil, "the message was rejected")}
	close(a.done)
	return a
}()

// Reject gives up the message: it is not delivered again. It goes to the dead-letter store that the
// definition names for the durable, with the reason. Without such a store it is deleted.
//
// The reason may be any text; the first 1024 bytes are kept. Like Nack, Reject does not wait. If the
// leader is lost before it has moved the message, the message may be delivered
// again.
//
// If the message is a request, its caller gets ErrRejected with the reason, unless Shed came first.
func (d Delivery) Reject(reason string) error {
	if d.c == nil {
		return errNoDelivery
	}
	if d.event() != nil {
		return clienterr.Refusal(ErrInvalidArgument, nil, "durable %s has no dead letters; delete the key through a map", d.Durable())
	}
	s, back := d.c.sub, &nack{reject: true, reason: boundedReason(reason)}
	inbox, request, isRequest := parseReplyTo(s.unsettledReplyTo(d))
	if err := s.settle(d, back); err != nil {
		return err
	}
	// The nack has an id if it is sent. Otherwise the message was settled before, or another subscriber may have it.
	if isRequest && back.first != 0 {
		s.c.answerRejected(s.endpoint, inbox, request, back.reason)
	}
	return nil
}

// unsettledReplyTo returns the header of a request, or "" if the content of the message may be gone.
func (s *Subscription) unsettledReplyTo(d Delivery) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if d.c.passed || d.c.wasShed(d.pos) {
		return ""
	}
	if d.c.marked(d.pos) {
		return ""
	}
	text, _ := d.Header(replyHeader)
	return strings.Clone(text)
}

// boundedReason makes a reason that the server accepts: valid UTF-8 of at most maxReason bytes.
func boundedReason(reason string) string {
	return strings.ToValidUTF8(reason[:min(len(reason), maxReason)], "")
}
