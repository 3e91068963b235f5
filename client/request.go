package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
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
// processed the request. ErrRejected means that a subscriber has answered with [Delivery.Reject].
// After any other error no subscriber gets it. ErrNoReplier means that no durable wants the request.
func (c *Client) Request(ctx context.Context, endpoint string, m *message.Message) (message.Message, error) {
	return c.request(ctx, replyKey{endpoint: endpoint}, m)
}

// RequestTo is Request to the endpoint that has a subject, as in [Client.PublishTo].
func (c *Client) RequestTo(ctx context.Context, subject string, m *message.Message) (message.Message, error) {
	return c.requestTo(ctx, subject, "", m)
}

// requestTo sends a request to a subject. key is a publish key, or "".
func (c *Client) requestTo(ctx context.Context, subject, key string, m *message.Message) (reply message.Message, err error) {
	if m, err = withSubject(subject, m); err != nil {
		return reply, err
	}
	ctx, cancel := requestContext(ctx)
	defer cancel()
	err = c.followSubjects(ctx, []string{subject}, func(endpoints []string) (err error) {
		reply, err = c.request(ctx, replyKey{endpoint: endpoints[0], bySubject: true, publishKey: key}, m)
		return err
	})
	return reply, err
}

// requestContext returns a context that has a deadline.
func requestContext(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, DefaultRequestTimeout)
}

// request sends a request whose reply comes to the inbox with this key.
func (c *Client) request(ctx context.Context, to replyKey, m *message.Message) (reply message.Message, err error) {
	if m == nil {
		return reply, errNilMessage
	}
	if err := message.ValidName(to.endpoint); err != nil {
		return reply, clienterr.Refusal(ErrInvalidName, err, "endpoint: %v", err)
	}
	if to.publishKey != "" && c.crowded(to.endpoint) { // it would open a stream for a refusal
		full := clienterr.Refusal(ErrOverloaded, nil, "the store of endpoint %q is full, and %d calls wait for room; this attempt was not sent; try again later",
			to.endpoint, c.cfg.roomWaiters)
		full.Retryable = true
		return reply, full
	}
	ctx, cancel := requestContext(ctx)
	defer cancel()
	to.inbox = true
	s, err := c.replyStream(to)
	if err != nil {
		return reply, err
	}
	if to.publishKey == "" {
		reply, err = s.request(ctx, *m)
	} else {
		reply, err = s.requestOnce(ctx, *m)
	}
	if err != nil {
		return message.Message{}, clienterr.During(err, "request to %q", to.endpoint)
	}
	return reply, nil
}

// request publishes a request, and waits for its reply.
func (s *replyStream) request(ctx context.Context, m message.Message) (message.Message, error) {
	ctx, cancel := route.Until(ctx, s.ctx)
	defer cancel()
	number, answer, err := s.expect(ctx)
	if err != nil {
		return message.Message{}, err
	}
	defer s.forget(number)
	address := perdurepb.InboxAddress(s.secret)
	return awaitReply(ctx, answer, s.publish(ctx, addressed(m, address[:], number)))
}

// addressed returns a request that says where its reply goes.
func addressed(m message.Message, inbox []byte, number uint64) *message.Message {
	m.Headers = slices.Clone(m.Headers)
	m.SetHeader(replyHeader, fmt.Sprintf("%x%016x", inbox, number))
	return &m
}

// awaitReply waits for the reply to a request. err is the result of publishing the request.
func awaitReply(ctx context.Context, answer <-chan replyAnswer, err error) (message.Message, error) {
	if err == nil {
		select {
		case a := <-answer:
			return decodeReply(a)
		case <-ctx.Done():
			err = clienterr.Unknown(fmt.Errorf("the request was stored, but no reply came: %w", context.Cause(ctx)))
		}
	}
	select {
	case a := <-answer: // a reply may overtake the confirmation of its request
		return decodeReply(a)
	default:
		return message.Message{}, err
	}
}

func decodeReply(a replyAnswer) (m message.Message, err error) {
	b, err := message.ParseBatch(a.batch)
	if err == nil {
		m, err = b.Message(0)
	}
	if err != nil {
		return m, clienterr.Unknown(clienterr.Refusal(ErrBatchCorrupt, err, "the reply does not decode: %v", err))
	}
	if a.rejected {
		return message.Message{}, rejectedFor(m.Body)
	}
	return m, nil
}

// publish stores a request, once the inbox is open.
func (s *replyStream) publish(ctx context.Context, m *message.Message) error {
	if _, err := s.connected(ctx); err != nil {
		return err
	}
	p, err := s.requests.get(ctx, func() (*Publisher, error) {
		return s.c.confirmedPublisher(ctx, s.endpoint, s.retry(), publisherOption(func(cfg *publisherConfig) { cfg.bySubject = s.bySubject }))
	})
	if err != nil {
		return err
	}
	deadline, _ := ctx.Deadline()
	if left := max(time.Until(deadline), time.Millisecond); m.TTL == 0 || m.TTL > left {
		m.TTL = left
	}
	// The request is a batch of its own, because Interested describes a whole batch.
	return s.wanted(p.PublishBatch(ctx, []*message.Message{m}))
}

// retry returns how long the client tries to store a request.
func (s *replyStream) retry() time.Duration {
	if s.c.cfg.Retry == RetryForever {
		return requestRetry
	}
	return min(requestRetry, s.c.cfg.Retry)
}

// wanted returns the error of publishing a request, or ErrNoReplier if no durable has the request.
func (s *replyStream) wanted(receipts []Receipt, err error) error {
	if errors.Is(err, ErrUnwanted) {
		return clienterr.Refusal(ErrNoReplier, err, "no durable at endpoint %s wants the request; start a replier, or check the matcher of its durable", s.endpoint)
	}
	if err != nil {
		return err
	}
	if r := receipts[0]; !r.Interested && r.ID != 0 { // without an id, the store has forgotten the receipt
		return clienterr.Refusal(ErrNoReplier, nil, "no durable of store %s wants the request; start a replier, or check the matcher of its durable", r.Store)
	}
	return nil
}
