package client

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
	"github.com/perdure/perdure/internal/recycle"
	"github.com/perdure/perdure/message"
)

// keptBuffer is the largest buffer that a publisher keeps for itself: a batch of
// 256 KiB fits with a fifth to spare, for its head and its last message.
const keptBuffer = 320 << 10

// errNilMessage is the error of a nil message.
var errNilMessage = clienterr.Refusal(ErrInvalidArgument, nil, "the message is nil")

// Publisher publishes to one endpoint. It stores messages in order, each at most
// once. It survives reconnects; only a permanent error of the endpoint ends it.
//
// One goroutine, run, owns the connection: it opens streams and reads outcomes. A
// second goroutine sends batches that are ready. If nothing is in flight, the
// caller's goroutine sends the batch itself: sending cannot block then, and a
// switch between goroutines costs as much as the rest of the way to the wire.
type Publisher struct {
	c        *Client
	endpoint string
	cfg      publisherConfig
	ctx      context.Context // ends when the publisher gives up its stream
	stop     context.CancelCauseFunc
	done     chan struct{} // closed when run has ended

	spare atomic.Pointer[batch] // whose outcome Publish has read; see begin

	mu struct {
		sync.Mutex
		open        message.Builder // messages that are in no batch yet
		delayed     []int           // the positions of those that have a delay
		opening     *batch          // their completion; nil if there are none
		win         window
		unheard     unheard   // used if the program wants events
		confirmed   confirmed // the same
		place       storePlace
		history     History
		buffers     [][]byte // of confirmed batches, to be used again
		link        *publishLink
		maxMessage  int                 // bytes, as the server says
		compression message.Compression // of the option, or else of the store
		receipt     Receipt             // the part that all receipts of the session have in common
		clock       clusterClock        // of the cluster
		down        error               // why there is no link
		cut         error               // why the last batch may not have arrived, if the endpoint confirms nothing
		doubted     time.Time           // when a server first did not know the session; zero if they know it
		expiry      *time.Timer         // set while there is no link and retrying ends some day
		hold        time.Time           // after a rejection: nothing is sent before this time
		rejections  route.Retries       // of the oldest batch
		rejected    error               // the last of them
		unlogged    *Error              // the same, until the receiver has logged the wait
		throttle    throttle
		unreported  *unreported   // nil if nothing has failed
		space       chan struct{} // closed when there may be room; nil if nobody waits
		flush       bool          // the open batch is to go as soon as there is room
		named       bool          // the program knows the session, and may continue it elsewhere
		closed      bool
		err         error // set when the publisher has ended
		firstErr    error // of a batch, since the last Flush
		missed      uint64
	}
}

// Publisher returns a publisher for an endpoint. It waits until the leader of the
// endpoint's store has opened a session, or until ctx or the retry duration ends.
// Permanent errors, such as ErrNoSuchEndpoint, are returned at once.
func (c *Client) Publisher(ctx context.Context, endpoint string, opts ...PublisherOption) (*Publisher, error) {
	p := &Publisher{
		c: c, endpoint: endpoint,
		cfg: publisherConfig{
			retry: c.cfg.Retry, batchTarget: DefaultBatchTarget,
			windowBatches: DefaultWindowBatches, windowBytes: DefaultWindowBytes,
		},
		done: make(chan struct{}),
	}
	for _, o := range opts {
		o.applyPublisher(&p.cfg)
	}
	if err := p.cfg.validate(); err != nil {
		return nil, err
	}
	if err := message.ValidName(endpoint); err != nil {
		return nil, clienterr.Refusal(ErrInvalidName, err, "endpoint: %v", err)
	}
	p.ctx, p.stop = context.WithCancelCause(c.ctx)
	p.mu.win = newWindow(p.cfg.windowBatches, p.cfg.windowBytes)
	if s := p.cfg.session; s != nil {
		p.mu.win.resume(*s)
		p.mu.place.lineage = p.cfg.lineage
	}
	if err := c.adopt(p); err != nil {
		p.stop(err)
		return nil, err
	}
	stream := p.stream()
	if err := stream.Connect(ctx); err != nil {
		p.stop(err)
		close(p.done)
		c.release(p)
		return nil, clienterr.During(err, "publisher to %q", endpoint)
	}
	go p.run(stream)
	return p, nil
}

// Publish sends a message and waits until it is stored. The caller may reuse the
// message afterwards. If ctx ends while Publish waits for room in the window, the
// message was not sent. If ctx ends later, the message is still being sent, and the
// error is ErrOutcomeUnknown joined with the error of ctx.
func (p *Publisher) Publish(ctx context.Context, m *message.Message) (Receipt, error) {
	f := p.add(ctx, m, true)
	if f.i > 0 || f.b.told == nil {
		return f.Wait(ctx)
	}
	r, err := f.await(ctx, f.b.told)
	if err == nil { // otherwise the batch may still be in the window
		p.spare.Store(f.b)
	}
	return r, err
}

// PublishAsync encodes a message and returns without waiting for the outcome, which
// the Future reports with any error. The caller may reuse the message. If the
// window is full, PublishAsync waits for room until ctx ends; with WithFailWhenFull
// it fails with ErrWindowFull instead.
func (p *Publisher) PublishAsync(ctx context.Context, m *message.Message) Future {
	return p.handOut(p.add(ctx, m, false))
}

// add is PublishAsync. waits says that the caller is Publish, which passes the Future to nobody.
func (p *Publisher) add(ctx context.Context, m *message.Message, waits bool) Future {
	if ctx.Err() != nil {
		return Future{b: failedBatch(context.Cause(ctx))} // definite: not sent
	}
	if err := p.check(m); err != nil {
		return Future{b: failedBatch(err)}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for {
		if err := p.refused(); err != nil {
			return Future{b: failedBatch(err)}
		}
		full := p.mu.opening != nil && p.mu.open.Size() >= p.cfg.batchTarget
		if !full {
			err := addMessage(&p.mu.open, &p.mu.delayed, m)
			if err == nil {
				break
			}
			if !errors.Is(err, message.ErrFull) || p.mu.opening == nil {
				return Future{b: failedBatch(encodingError(err))}
			}
		}
		if p.seal() {
			p.kick()
			continue
		}
		if err := p.waitForSpace(ctx); err != nil {
			return Future{b: failedBatch(err)}
		}
	}
	if p.mu.opening != nil {
		p.mu.opening.share()
	} else {
		p.mu.opening = p.begin(waits)
		p.mu.opening.born, p.mu.opening.of = time.Now(), p
		p.armExpiry()
	}
	if !waits {
		p.mu.opening.async = true
	}
	f := Future{b: p.mu.opening, i: p.mu.open.Len() - 1}
	p.kick()
	return f
}

// begin returns an empty batch. For Publish, it uses that of an earlier call again, if only that call has seen it.
// So a program that publishes one message after the other allocates nothing. The lock is held.
func (p *Publisher) begin(waits bool) *batch {
	if !waits {
		return newBatch()
	}
	if b := p.spare.Swap(nil); b != nil && b.done == nil {
		*b = batch{told: b.told}
		return b
	}
	return &batch{told: newWakeUp()}
}

// PublishBatch sends messages as one batch and waits for the outcome: either all of
// them are stored, or none. A batch has at most 65,535 messages and, if there are
// several, at most 1 MiB. A larger one is not sent, and the error is
// ErrBatchTooLarge. The caller may reuse the messages.
func (p *Publisher) PublishBatch(ctx context.Context, ms []*message.Message) ([]Receipt, error) {
	if len(ms) == 0 {
		return nil, nil
	}
	b, err := p.encodeBatch(ms)
	if err != nil {
		return nil, err
	}
	if err := p.pushBatch(ctx, b); err != nil {
		return nil, err
	}
	first, err := Future{b: b}.Wait(ctx)
	if err != nil {
		return nil, err
	}
	return b.receipts(first.Store, len(ms)), nil
}

// receipts returns the receipts of the n messages of a complete batch.
func (b *batch) receipts(store string, n int) []Receipt {
	receipts := make([]Receipt, n)
	for i := range receipts {
		receipts[i] = b.receiptOf(i)
		receipts[i].Store = store
	}
	return receipts
}

func (p *Publisher) encodeBatch(ms []*message.Message) (*batch, error) {
	if len(ms) > message.MaxBatchMessages {
		return nil, clienterr.Refusal(ErrBatchTooLarge, nil, "%d messages, a batch has at most %d; nothing was sent", len(ms), message.MaxBatchMessages)
	}
	var builder message.Builder
	p.mu.Lock()
	builder.SetMaxMessageSize(p.mu.maxMessage)
	compression := p.mu.compression
	p.mu.Unlock()
	var delayed []int
	for i, m := range ms {
		if err := p.check(m); err != nil {
			return nil, clienterr.During(err, "message %d of %d, nothing was sent", i+1, len(ms))
		}
		switch err := addMessage(&builder, &delayed, m); {
		case errors.Is(err, message.ErrFull):
			return nil, clienterr.Refusal(ErrBatchTooLarge, err, "message %d of %d takes the batch over %d bytes; nothing was sent", i+1, len(ms), message.MaxBatchSize)
		case err != nil:
			return nil, clienterr.During(encodingError(err), "message %d of %d, nothing was sent", i+1, len(ms))
		}
	}
	b := newBatch()
	b.chosen = p.cfg.compresses
	b.encode(&builder, delayed, compression, nil)
	b.memory = nil // only the buffers of the open batch are used again
	return b, nil
}

// pushBatch adds b to the window, after all messages that were published before.
func (p *Publisher) pushBatch(ctx context.Context, b *batch) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for {
		if err := p.refused(); err != nil {
			return err
		}
		if (p.mu.opening == nil || p.seal()) && p.mu.win.room(len(b.data)) {
			break
		}
		p.kick()
		if err := p.waitForSpace(ctx); err != nil {
			return err
		}
	}
	b.born, b.of = time.Now(), p
	p.mu.win.push(b)
	p.armExpiry()
	p.kick()
	return nil
}

// Flush waits until every message published before has an outcome, or until ctx
// ends. It returns the first error of a message since the last Flush, even if a
// Future has already reported that error.
//
// If the endpoint confirms nothing, Flush only waits until the messages were handed
// to the connection. Close waits until the server has received them.
func (p *Publisher) Flush(ctx context.Context) error {
	if err := p.await(ctx); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	err := p.mu.firstErr
	if err != nil {
		p.mu.firstErr, p.mu.unreported = nil, nil
	}
	return err
}

// await waits until every message published before has an outcome.
func (p *Publisher) await(ctx context.Context) error {
	p.mu.Lock()
	last := p.last()
	if last != nil {
		last.share()
	}
	if p.mu.opening != nil {
		p.mu.flush = true
		p.kick()
	}
	p.mu.Unlock()
	if last == nil {
		return nil
	}
	select {
	case <-last.done:
		return nil
	case <-ctx.Done():
		return errors.Join(ErrOutcomeUnknown, waited(ctx, p.whyWaiting()))
	}
}

// last returns the newest batch that has no outcome, or nil.
func (p *Publisher) last() *batch {
	if p.mu.opening != nil {
		return p.mu.opening
	}
	if n := len(p.mu.win.batches); n > 0 {
		return p.mu.win.batches[n-1]
	}
	return nil
}

// Close refuses new messages, waits until the others have an outcome, and ends the
// session. If ctx ends first, Close gives up the remaining messages and returns the
// reason; those that were sent end with ErrOutcomeUnknown. They always get at least
// one second, even if ctx has already ended. Further calls wait for the first.
//
// Close also returns an error if a message has failed, and neither a Future nor Flush has reported that.
//
// The session stays for another publisher if the program has used WithSession, or has called Session.
//
// If the endpoint confirms nothing, Close returns ErrOutcomeUnknown if the connection
// broke before the server had reported the last message.
func (p *Publisher) Close(ctx context.Context) error {
	ctx, cancel := atLeast(ctx, closeGrace)
	defer cancel()
	p.mu.Lock()
	first := !p.mu.closed
	p.mu.closed = true
	p.wakeWaiting()
	p.mu.Unlock()
	err := p.await(ctx)
	switch {
	case err != nil:
	case first:
		err = p.finish(ctx)
	default:
		select {
		case <-p.done:
		case <-ctx.Done():
			err = context.Cause(ctx)
		}
	}
	var earlier error
	if first {
		earlier = p.takeUnreported()
	}
	p.stop(ErrClosed)
	<-p.done
	p.c.release(p)
	if err != nil {
		return errors.Join(clienterr.During(err, "publisher to %q closed early", p.endpoint), earlier)
	}
	return earlier
}

// refused returns why the publisher accepts no more messages, or nil.
func (p *Publisher) refused() error {
	switch {
	case p.mu.err != nil:
		return p.mu.err
	case p.mu.closed:
		return ErrClosed
	case p.mu.link == nil && p.cfg.retry == RetryNever:
		return clienterr.During(p.mu.down, "publish to %q", p.endpoint)
	}
	return nil
}

// seal makes a batch of the open messages if the window has room.
func (p *Publisher) seal() bool {
	if !p.mu.win.room(p.mu.open.Size()) {
		return false
	}
	var next []byte
	if n := len(p.mu.buffers); n > 0 {
		next, p.mu.buffers = p.mu.buffers[n-1], p.mu.buffers[:n-1]
	}
	b := p.mu.opening
	b.divisible = !p.cfg.impatient // its callers try alone instead
	b.chosen = p.cfg.compresses
	b.encode(&p.mu.open, p.mu.delayed, p.mu.compression, next)
	p.mu.win.push(b)
	p.dropOpen()
	return true
}

// takeOpen removes the open messages, and returns their batch.
func (p *Publisher) takeOpen() *batch {
	b := p.mu.opening
	b.count = p.mu.open.Len()
	p.dropOpen()
	return b
}

func (p *Publisher) dropOpen() {
	p.mu.open.Reset()
	p.mu.opening, p.mu.delayed = nil, nil
	p.mu.flush = false
}

// recycle keeps the buffer of a confirmed batch for reuse, if the batch was handed
// to one stream only. The server has read all of it then, so the stream no longer
// reads the buffer.
func (p *Publisher) recycle(b *batch) {
	switch n := cap(b.memory); {
	case b.handed != 1 || n == 0:
	case n <= keptBuffer && len(p.mu.buffers) <= min(p.cfg.windowBatches, overlapping):
		p.mu.buffers = append(p.mu.buffers, b.memory)
	default:
		recycle.Give(b.memory)
	}
	b.data, b.memory = nil, nil
}

// waitForSpace waits, without the lock, until something has changed.
func (p *Publisher) waitForSpace(ctx context.Context) error {
	if p.cfg.failWhenFull {
		why := sentence(p.waitsFor(), "%d batches of endpoint %q are unconfirmed", len(p.mu.win.batches), p.endpoint)
		return clienterr.Refusal(ErrWindowFull, nil, "%s; nothing was sent", why)
	}
	if p.mu.space == nil {
		p.mu.space = make(chan struct{})
	}
	space := p.mu.space
	p.mu.Unlock()
	defer p.mu.Lock()
	select {
	case <-space:
		return nil
	case <-ctx.Done():
		return clienterr.Refusal(ErrWindowFull, context.Cause(ctx), "no room for endpoint %q in time, nothing was sent: %v", p.endpoint, waited(ctx, p.whyWaiting()))
	}
}

// wakeWaiting wakes the callers that wait for room.
func (p *Publisher) wakeWaiting() {
	if p.mu.space != nil {
		close(p.mu.space)
		p.mu.space = nil
	}
}

// settle completes a batch that has left the window.
func (p *Publisher) settle(b *batch, r Receipt, err error) {
	if p.cfg.nonpersistent && err != nil {
		p.mu.missed += uint64(b.count)
	}
	if err != nil && !b.complete && !b.transaction && p.mu.firstErr == nil {
		p.mu.firstErr = err
	}
	if err != nil && !b.complete && b.async {
		b.unread.Store(p.noteFailure(err))
	}
	p.mu.rejected = nil
	b.finish(r, err)
	p.wakeWaiting()
}
