package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/message"
)

const (
	// DefaultRequestTimeout is how long Request waits if its context has no deadline.
	DefaultRequestTimeout = 30 * time.Second
	// requestRetry is how long the client tries to store a request. A time to live begins only in the
	// store, so a request that was stored after a long outage would be delivered long after its deadline.
	requestRetry = 5 * time.Second
	// replyHeader says where the reply goes. perdurepb.RepliesRequest has the format.
	replyHeader = "perdure-reply-to"
)

// Request publishes a message to an endpoint, and returns the first reply of a subscriber: see
// [Delivery.Reply]. No other client can read the reply. Request does not change m, and many goroutines
// may call it at once.
//
// It waits until the deadline of ctx, or for DefaultRequestTimeout without a deadline. The remaining
// time becomes the time to live of the request, unless m has a shorter one. Request gives up earlier
// if it cannot store the request within five seconds.
//
// ErrOutcomeUnknown, joined with the cause, means that no reply came, but a subscriber may have
// processed the request. After any other error no subscriber gets it. ErrNoReplier means that no
// durable wants the request.
func (c *Client) Request(ctx context.Context, endpoint string, m *message.Message) (message.Message, error) {
	if m == nil {
		return message.Message{}, errNilMessage
	}
	if err := message.ValidName(endpoint); err != nil {
		return message.Message{}, refusal(ErrInvalidName, err, "endpoint: %v", err)
	}
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, DefaultRequestTimeout)
		defer cancel()
	}
	s, err := c.replyStream(replyKey{endpoint: endpoint, inbox: true})
	if err != nil {
		return message.Message{}, err
	}
	reply, err := s.request(ctx, *m)
	if err != nil {
		return message.Message{}, during(err, "request to %q", endpoint)
	}
	return reply, nil
}

// request publishes a request, and waits for its reply.
func (s *replyStream) request(ctx context.Context, m message.Message) (message.Message, error) {
	ctx, cancel := until(ctx, s.ctx)
	defer cancel()
	number, answer, err := s.expect(ctx)
	if err != nil {
		return message.Message{}, err
	}
	defer s.forget(number)
	m.Headers = slices.Clone(m.Headers)
	m.SetHeader(replyHeader, fmt.Sprintf("%x%016x", perdurepb.InboxAddress(s.secret), number))
	if err = s.publish(ctx, &m); err == nil {
		select {
		case a := <-answer:
			return decodeReply(a.batch)
		case <-ctx.Done():
			err = unknown(fmt.Errorf("the request was stored, but no reply came: %w", context.Cause(ctx)))
		}
	}
	select {
	case a := <-answer: // a reply may overtake the confirmation of its request
		return decodeReply(a.batch)
	default:
		return message.Message{}, err
	}
}

func decodeReply(batch []byte) (m message.Message, err error) {
	b, err := message.ParseBatch(batch)
	if err == nil {
		m, err = b.Message(0)
	}
	if err != nil {
		return m, unknown(refusal(ErrBatchCorrupt, err, "the reply does not decode: %v", err))
	}
	return m, nil
}

// publish stores a request, once the inbox is open.
func (s *replyStream) publish(ctx context.Context, m *message.Message) error {
	if _, err := s.connected(ctx); err != nil {
		return err
	}
	retry := requestRetry
	if s.c.cfg.retry != RetryForever {
		retry = min(retry, s.c.cfg.retry)
	}
	p, err := s.requests.get(ctx, func() (*Publisher, error) { return s.c.confirmedPublisher(ctx, s.endpoint, retry) })
	if err != nil {
		return err
	}
	deadline, _ := ctx.Deadline()
	if left := max(time.Until(deadline), time.Millisecond); m.TTL == 0 || m.TTL > left {
		m.TTL = left
	}
	// The request is a batch of its own, because Interested describes a whole batch.
	receipts, err := p.PublishBatch(ctx, []*message.Message{m})
	if errors.Is(err, ErrUnwanted) {
		return refusal(ErrNoReplier, err, "no durable at endpoint %s wants the request; start a replier, or check the matcher of its durable", s.endpoint)
	}
	if err != nil {
		return err
	}
	if r := receipts[0]; !r.Interested && r.ID != 0 { // without an id, the store has forgotten the receipt
		return refusal(ErrNoReplier, nil, "no durable of store %s wants the request; start a replier, or check the matcher of its durable", r.Store)
	}
	return nil
}
