package client

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

// maxExpected bounds the calls of Request or Reply that use a courier at once. It equals the server's
// window for replies. Further calls wait.
const maxExpected = 4096

// courierKey names a courier of a client.
type courierKey struct {
	endpoint string
	inbox    bool // the courier receives replies; otherwise it sends them
}

// courier keeps a stream of Inbox or Reply open at the leader of an endpoint. The first call that needs it
// starts it. It ends with the client or with a permanent error; then the next call starts another one.
//
// One goroutine, run, opens streams and reads them. A second one sends.
type courier struct {
	courierKey
	c       *Client
	secret  []byte // of the inbox
	ctx     context.Context
	stop    context.CancelCauseFunc
	closing chan struct{}   // closed by Close
	done    chan struct{}   // closed when run has ended
	places  chan struct{}   // has an element for each expected answer
	sender  chan *Publisher // holds the publisher of requests, or nil; empty while a caller opens it

	mu struct {
		sync.Mutex
		link     *courierLink  // the last one; nil before the first
		replaced chan struct{} // closed when link changes
		down     error         // why the last attempt to connect failed
		expected map[uint64]chan courierAnswer
	}
}

// courierAnswer is what a caller waits for: a reply, or the outcome of one.
type courierAnswer struct {
	batch   []byte
	outcome *perdurepb.ReplyOutcome
}

// courierLink is one stream of a courier.
type courierLink struct {
	*link
	stream   grpc.BidiStreamingClient[perdurepb.RepliesRequest, perdurepb.RepliesResponse]
	opened   *perdurepb.RepliesResponse
	out      chan *perdurepb.RepliesRequest
	received atomic.Uint64 // replies that the sender must confirm
	wake     chan struct{} // one pending wake-up is as good as many
}

// courier returns a courier, and starts it if necessary.
func (c *Client) courier(key courierKey) (*courier, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.closed {
		return nil, ErrClosed
	}
	if n := c.mu.couriers[key]; n != nil {
		return n, nil
	}
	n := &courier{
		courierKey: key, c: c, closing: make(chan struct{}), done: make(chan struct{}),
		places: make(chan struct{}, maxExpected), sender: make(chan *Publisher, 1),
	}
	if key.inbox {
		n.secret = randomBytes(perdurepb.InboxSecretSize)
	}
	n.sender <- nil
	n.ctx, n.stop = context.WithCancelCause(c.ctx)
	n.mu.replaced, n.mu.expected = make(chan struct{}), map[uint64]chan courierAnswer{}
	if c.mu.couriers == nil {
		c.mu.couriers = map[courierKey]*courier{}
	}
	c.mu.couriers[key], c.mu.children[n] = n, struct{}{}
	c.asking.Go(n.run)
	return n, nil
}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // never fails
	return b
}

func (n *courier) uses() string { return n.endpoint }

// Close confirms the last replies and tells the server that the requester will not return, so that no
// replier waits for it. Only Client.Close calls it, once.
func (n *courier) Close(context.Context) error {
	close(n.closing)
	n.mu.Lock()
	l := n.mu.link
	n.mu.Unlock()
	if l != nil {
		sleep(l.ctx, closeGrace)
	}
	n.stop(ErrClosed)
	<-n.done
	return nil
}

// run serves one stream after the other, and cleans up when the courier ends.
func (n *courier) run() {
	defer close(n.done)
	err := n.keepOpen()
	n.c.mu.Lock()
	delete(n.c.mu.couriers, n.courierKey)
	n.c.mu.Unlock()
	n.stop(err)
	if p := <-n.sender; p != nil {
		p.stop(err)
		_ = p.Close(n.ctx) // its callers have the reason
	}
	n.c.release(n)
}

// keepOpen returns why the courier ends.
func (n *courier) keepOpen() error {
	var brief restarts
	var down error
	for {
		l, err := n.connect(down)
		if err != nil {
			return err
		}
		n.mu.Lock()
		close(n.mu.replaced)
		n.mu.link, n.mu.replaced, n.mu.down = l, make(chan struct{}), nil
		n.mu.Unlock()
		began := time.Now()
		var sending sync.WaitGroup
		sending.Go(func() { n.send(l) })
		down = n.receive(l)
		l.end()
		sending.Wait()
		select {
		case <-n.closing:
			return ErrClosed
		default:
		}
		// ErrForceClosed: the server has handled an abandoned attempt to connect after this one.
		if !mayResume(down) && !errors.Is(down, ErrForceClosed) {
			return down
		}
		n.c.cfg.log.Info("stream of replies lost", "endpoint", n.endpoint, "err", down)
		brief.pause(n.ctx, time.Since(began))
	}
}

// connect opens a stream at the leader. down is why the last one ended, if there was one.
func (n *courier) connect(down error) (l *courierLink, err error) {
	s := seeking{
		endpoint: n.endpoint, retry: n.c.cfg.retry, hint: leaderHint(down), resumes: down != nil,
		try: func(ctx context.Context, address string) (err error) {
			l, err = n.openAt(ctx, address)
			return err
		},
		failed: func(err error) {
			n.mu.Lock()
			n.mu.down = err
			n.mu.Unlock()
		},
	}
	var silent *silenceError
	if errors.As(down, &silent) {
		s.avoid = silent.address
	}
	err = n.c.seek(n.ctx, s)
	return l, err
}

// openAt opens a stream at one server.
func (n *courier) openAt(ctx context.Context, address string) (*courierLink, error) {
	cc, err := n.c.conn(address)
	if err != nil {
		return nil, err
	}
	l := &courierLink{link: newLink(n.ctx, address), out: make(chan *perdurepb.RepliesRequest), wake: make(chan struct{}, 1)}
	err = l.handshake(ctx, n.c, n.endpoint, func() error {
		w, err := n.c.way(l.ctx, cc)
		if err != nil {
			return err
		}
		l.way.Store(w)
		open := perdurepb.NewMessagesClient(w).Reply
		if n.inbox {
			open = perdurepb.NewMessagesClient(w).Inbox
		}
		if l.stream, err = open(l.ctx); err != nil {
			return err
		}
		_ = l.stream.Send(&perdurepb.RepliesRequest{Endpoint: n.endpoint, Secret: n.secret}) // Recv has the reason
		if l.opened, err = l.stream.Recv(); status.Code(err) == codes.Unimplemented {
			return n.unsupported(l.ctx, w)
		}
		if why := l.opened.GetUnsupported(); why != "" {
			return refusal(ErrUnsupported, nil, "%s", why)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	l.watch(l.opened.GetHeartbeatMs(), l.opened.GetTimeoutMs())
	return l, nil
}

// unsupported returns the error for a server of an earlier version. It is permanent only if that server leads.
func (n *courier) unsupported(ctx context.Context, w *way) error {
	route, err := n.c.resolveOver(ctx, w, n.endpoint)
	if err != nil {
		return err
	}
	e := refusal(ErrUnsupported, nil, "server %s runs an earlier version, which has no requests and replies; upgrade it", w.target.address)
	e.Retryable = route.GetLeader().GetAddress() != w.target.address
	return e
}

// send sends replies, confirmations and heartbeats until the stream ends.
func (n *courier) send(l *courierLink) {
	tick := time.NewTicker(beat(l.opened.GetHeartbeatMs()))
	defer tick.Stop()
	for last := false; !last; {
		frame := new(perdurepb.RepliesRequest)
		select {
		case frame = <-l.out:
		case <-l.wake:
		case <-tick.C:
			if l.mayMove(len(n.places) > 0) {
				l.move()
			}
		case <-n.closing:
			last = true
		case <-l.ctx.Done():
			return
		}
		frame.Received = l.received.Swap(0)
		if l.stream.Send(frame) != nil {
			return // receive finds out why
		}
	}
	_ = l.stream.CloseSend() // as above
}

// receive hands answers to the callers that wait, and returns why the stream ended.
func (n *courier) receive(l *courierLink) error {
	for {
		frame, err := l.stream.Recv()
		if err != nil {
			return l.reason(err)
		}
		l.heard()
		if r := frame.GetReply(); r != nil {
			l.received.Add(1) // first, because the caller may close the client at once
			select {
			case l.wake <- struct{}{}:
			default:
			}
			n.answer(r.GetRequest(), courierAnswer{batch: r.GetBatch()})
		}
		for _, o := range frame.GetOutcomes() {
			n.answer(o.GetTicket(), courierAnswer{outcome: o})
		}
	}
}

// answer hands an answer to its caller. It drops late and repeated ones.
func (n *courier) answer(number uint64, a courierAnswer) {
	n.mu.Lock()
	defer n.mu.Unlock()
	select {
	case n.mu.expected[number] <- a:
	default:
	}
}

// expect returns a number, and the channel for the answer with that number. The caller must call forget.
// The number is random, so that a subscriber can reply only to requests that it has seen.
func (n *courier) expect(ctx context.Context) (uint64, <-chan courierAnswer, error) {
	select {
	case n.places <- struct{}{}:
	case <-ctx.Done():
		return 0, nil, context.Cause(ctx)
	}
	number, answer := binary.BigEndian.Uint64(randomBytes(8)), make(chan courierAnswer, 1)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.expected[number] = answer
	return number, answer, nil
}

func (n *courier) forget(number uint64) {
	n.mu.Lock()
	delete(n.mu.expected, number)
	n.mu.Unlock()
	<-n.places
}

// bind returns a context that also ends with the courier, and for its reason.
func (n *courier) bind(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(n.ctx, func() { cancel(context.Cause(n.ctx)) })
	return ctx, func() {
		stop()
		cancel(nil)
	}
}

// connected waits until the courier has a stream. ctx comes from bind.
func (n *courier) connected(ctx context.Context) (*courierLink, error) {
	for {
		n.mu.Lock()
		l, replaced, down := n.mu.link, n.mu.replaced, n.mu.down
		n.mu.Unlock()
		switch {
		case ctx.Err() != nil && down != nil && n.ctx.Err() == nil:
			return nil, endOf(ctx, down)
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case l != nil && l.ctx.Err() == nil:
			return l, nil
		}
		select {
		case <-replaced:
		case <-ctx.Done():
		}
	}
}
