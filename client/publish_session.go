package client

import (
	"context"
	"errors"
	"time"

	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/message"
)

// sessionDoubt is how long to keep asking for a session after a server did not know
// it. That server may be a deposed leader that lags behind.
const sessionDoubt = 2 * time.Second

// Session identifies a publisher session. The store remembers which batches of a
// session it has stored, so that it stores none twice. It forgets the session when
// its publisher closes, when nobody has used it for an hour, or when the store is replaced.
type Session struct {
	ID, Epoch, Store uint64 // ID 0: none
	Last             uint64 // number of the last batch that is known to be stored
}

// WithSession makes the publisher use the given session and no other. Pass the
// session of another publisher, which has ended or will end; or pass an s.ID of 0
// to open a new session. The batches of a session are numbered from 1. The first
// batch of this publisher has the number Session().Last + 1.
//
// A program can use this to continue after it was killed: it makes the same batches
// again with PublishBatch or PublishBatchAsync, and skips those up to Last, which
// are stored.
//
// If a batch is not stored, or may not be, the publisher ends, because the
// following batches would get wrong numbers. It also ends when the session does,
// with ErrSessionUnknown or ErrEpochChanged.
func WithSession(s Session) PublisherOption {
	return publisherOption(func(c *publisherConfig) { c.session = &s })
}

// Session returns the publisher's session. Its ID is 0 if the endpoint confirms
// nothing. After this call, Close leaves the session open.
func (p *Publisher) Session() Session {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.named = true
	w := &p.mu.win
	return Session{ID: w.session, Epoch: w.epoch, Store: w.store, Last: w.first - 1}
}

// PublishBatchAsync is PublishBatch without the wait for the outcome: it waits only
// for room in the window. The Future is that of the first message; the other
// messages have the ids that follow.
func (p *Publisher) PublishBatchAsync(ctx context.Context, ms []*message.Message) Future {
	return p.handOut(p.addBatch(ctx, ms))
}

func (p *Publisher) addBatch(ctx context.Context, ms []*message.Message) Future {
	if ctx.Err() != nil {
		return Future{b: failedBatch(context.Cause(ctx))} // definite: not sent
	}
	if len(ms) == 0 {
		return Future{b: failedBatch(clienterr.Refusal(ErrInvalidArgument, nil, "the batch has no messages"))}
	}
	b, err := p.encodeBatch(ms)
	if err == nil {
		b.async = true
		err = p.pushBatch(ctx, b)
	}
	if err != nil {
		return Future{b: failedBatch(err)}
	}
	return Future{b: b}
}

// bound reports whether the publisher must use one given session.
func (p *Publisher) bound() bool { return p.cfg.session != nil }

// sessionGone reports whether err means that the session no longer exists.
func sessionGone(err error) bool {
	return errors.Is(err, ErrSessionUnknown) || errors.Is(err, ErrEpochChanged) || errors.Is(err, ErrNoSuchStore)
}

// doubt handles a server that does not know the session of a bound publisher. The
// returned error is retryable until sessionDoubt is over.
func (p *Publisher) doubt(err error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.doubted.IsZero() {
		p.mu.doubted = time.Now()
	}
	var e *Error
	if !errors.As(err, &e) {
		return err
	}
	said := *e
	said.Retryable = time.Since(p.mu.doubted) < sessionDoubt
	return &said
}

// broken ends a bound publisher, because the numbers no longer belong to the right
// batches. It also ends one whose later batches must not pass a failed one. The lock is held.
func (p *Publisher) broken(why error) {
	if p.bound() || p.cfg.endsAtRefusal {
		p.end(why)
		p.stop(why)
	}
}
