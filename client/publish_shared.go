package client

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/message"
)

// Publish stores a message without a Publisher, and waits for that, also if the endpoint confirms nothing. Many
// goroutines may call it at once. Their messages share batches, as those of [Publisher.Publish] do. But a message
// that does not fit into the store, or that the store refuses, neither fails nor delays the others. Unlike a
// Publisher, Publish works again after a permanent error, such as a missing permission, has passed.
func (c *Client) Publish(ctx context.Context, endpoint string, m *message.Message) (Receipt, error) {
	if err := message.ValidName(endpoint); err != nil {
		return Receipt{}, clienterr.Refusal(ErrInvalidName, err, "endpoint: %v", err)
	}
	return c.publish(ctx, sharedKey{endpoint: endpoint}, m)
}

// publish is Publish through one of the client's own publishers.
func (c *Client) publish(ctx context.Context, key sharedKey, m *message.Message) (Receipt, error) {
	endpoint := key.endpoint
	if _, err := c.route(ctx, endpoint, false); err != nil { // the client keeps nothing for a wrong name
		return Receipt{}, clienterr.During(err, "publish to %q", endpoint)
	}
	p, err := c.shared(key).get(ctx, func() (*Publisher, error) {
		return c.confirmedPublisher(ctx, endpoint, c.cfg.Retry, publisherOption(func(cfg *publisherConfig) { cfg.impatient, cfg.bySubject = true, key.bySubject }))
	})
	if err != nil {
		return Receipt{}, err
	}
	r, err := p.Publish(ctx, m)
	if errors.Is(err, ErrOutcomeUnknown) || !mayBeOfOthers(err) {
		return r, err
	}
	// The cause may be another message of the batch, or a limit that has changed since the publisher learnt it. A
	// transaction has an outcome of its own, and waits for room without delaying others.
	tx := c.Tx()
	if key.bySubject {
		tx.PublishTo(m.Subject(), m)
	} else {
		tx.Publish(endpoint, m)
	}
	receipts, err := tx.Commit(ctx)
	if err != nil {
		return Receipt{}, err
	}
	return receipts[0], nil
}

// mayBeOfOthers reports whether a store may have refused a message only for the batch in which it was.
func mayBeOfOthers(err error) bool {
	return errors.Is(err, ErrStoreFull) || errors.Is(err, ErrMessageTooLarge) || errors.Is(err, ErrUnwanted) || errors.Is(err, ErrInvalidArgument)
}

// sharedKey names a sharedPublisher of a client. Transactions have their own, because the refusal of a batch makes
// its publisher send everything behind it again.
type sharedKey struct {
	endpoint     string
	transactions bool
	bySubject    bool
	mustBeWanted bool
	failFast     bool
}

func (c *Client) shared(key sharedKey) *sharedPublisher {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.publishers[key] == nil {
		c.mu.publishers[key] = newSharedPublisher()
	}
	return c.mu.publishers[key]
}

// crowded reports whether as many transactions wait for room at an endpoint as WithRoomWaiters allows.
func (c *Client) crowded(endpoint string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.mu.publishers[sharedKey{endpoint: endpoint, transactions: true}]
	return s != nil && c.cfg.roomWaiters > 0 && s.waiters.Load() >= c.cfg.roomWaiters
}

// sharedPublisher is a publisher that the client opens for its own use: for the messages, the transactions or the
// requests of an endpoint. One caller opens it, and the others wait. If it ends, the next caller opens
// another.
type sharedPublisher struct {
	opening chan struct{} // its one place belongs to the caller that opens
	current atomic.Pointer[Publisher]
	waiters atomic.Int32 // transactions that wait for room; see WithRoomWaiters
}

func newSharedPublisher() *sharedPublisher { return &sharedPublisher{opening: make(chan struct{}, 1)} }

var errOpening = errors.New("another call is still looking for the leader of the endpoint's store")

// get returns the publisher. It calls open if there is none.
func (s *sharedPublisher) get(ctx context.Context, open func() (*Publisher, error)) (*Publisher, error) {
	if p := s.current.Load(); p != nil && !p.ended() && ctx.Err() == nil {
		return p, nil
	}
	behind := ctx.Err() == nil
	select {
	case s.opening <- struct{}{}:
		behind = false
		defer func() { <-s.opening }()
	case <-ctx.Done():
	}
	switch p := s.current.Load(); {
	case ctx.Err() != nil && behind:
		return nil, waited(ctx, errOpening)
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case p != nil && !p.ended():
		return p, nil
	case p != nil:
		_ = p.Close(ctx) // it has ended, and only its place is given back
	}
	p, err := open()
	s.current.Store(p)
	return p, err
}

// stop ends the publisher for a reason. No caller opens another. If the client closes, and no batch is on its
// way, the publisher can still end its session.
func (s *sharedPublisher) stop(ctx context.Context, why error) {
	s.opening <- struct{}{}
	if p := s.current.Load(); p != nil {
		p.mu.Lock()
		idle := p.last() == nil
		p.mu.Unlock()
		if !idle || !errors.Is(why, ErrClosed) {
			p.stop(why)
		}
		_ = p.Close(ctx) // its callers have the reason
	}
}

// confirmedPublisher opens a publisher whose batches are confirmed also by an endpoint that confirms no messages.
func (c *Client) confirmedPublisher(ctx context.Context, endpoint string, retry time.Duration, more ...PublisherOption) (*Publisher, error) {
	return c.Publisher(ctx, endpoint, append(more, WithRetry(retry), publisherOption(func(cfg *publisherConfig) { cfg.confirm = true }))...)
}

// ended reports whether the publisher takes no more messages.
func (p *Publisher) ended() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.err != nil || p.mu.closed
}
