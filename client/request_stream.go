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

// maxExpected bounds the calls of Request or Reply that use a replyStream at once. It equals the server's
// window for replies. Further calls wait.
const maxExpected = 4096

// replyKey names a replyStream of a client.
type replyKey struct {
	endpoint string
	inbox    bool // the replyStream receives replies; otherwise it sends them
}

// replyStream keeps a stream of Inbox or Reply open at the leader of an endpoint. The first call that needs it
// starts it. It ends with the client or with a permanent error; then the next call starts another one.
//
// One goroutine, run, opens streams and reads them. A second one sends.
type replyStream struct {
	replyKey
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
		link     *replyLink    // the last one; nil before the first
		replaced chan struct{} // closed when link changes
		down     error         // why the last attempt to connect failed
		expected map[uint64]chan replyAnswer
	}
}

// replyAnswer is what a caller waits for: a reply, or the outcome of one.
type replyAnswer struct {
	batch   []byte
	outcome *perdurepb.ReplyOutcome
}

// replyLink is one stream of a replyStream.
type replyLink struct {
	*link
	stream   grpc.BidiStreamingClient[perdurepb.RepliesRequest, perdurepb.RepliesResponse]
	opened   *perdurepb.RepliesResponse
	out      chan *perdurepb.RepliesRequest
	received atomic.Uint64 // replies that the sender must confirm
	wake     chan struct{} // one pending wake-up is as good as many
}

// replyStream returns a replyStream, and starts it if necessary.
func (c *Client) replyStream(key replyKey) (*replyStream, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.closed {
		return nil, ErrClosed
	}
	if s := c.mu.replyStreams[key]; s != nil {
		return s, nil
	}
	s := &replyStream{
		replyKey: key, c: c, closing: make(chan struct{}), done: make(chan struct{}),
		places: make(chan struct{}, maxExpected), sender: make(chan *Publisher, 1),
	}
	if key.inbox {
		s.secret = randomBytes(perdurepb.InboxSecretSize)
	}
	s.sender <- nil
	s.ctx, s.stop = context.WithCancelCause(c.ctx)
	s.mu.replaced, s.mu.expected = make(chan struct{}), map[uint64]chan replyAnswer{}
	if c.mu.replyStreams == nil {
		c.mu.replyStreams = map[replyKey]*replyStream{}
	}
	c.mu.replyStreams[key], c.mu.children[s] = s, struct{}{}
	c.spawned.Go(s.run)
	return s, nil
}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // never fails
	return b
}

func (s *replyStream) uses() string { return s.endpoint }

// Close confirms the last replies and tells the server that the requester will not return, so that no
// replier waits for it. Only Client.Close calls it, once.
func (s *replyStream) Close(context.Context) error {
	close(s.closing)
	s.mu.Lock()
	l := s.mu.link
	s.mu.Unlock()
	if l != nil {
		sleep(l.ctx, closeGrace)
	}
	s.stop(ErrClosed)
	<-s.done
	return nil
}

// run serves one stream after the other, and cleans up when the replyStream ends.
func (s *replyStream) run() {
	defer close(s.done)
	err := s.keepOpen()
	s.c.mu.Lock()
	delete(s.c.mu.replyStreams, s.replyKey)
	s.c.mu.Unlock()
	s.stop(err)
	if p := <-s.sender; p != nil {
		p.stop(err)
		_ = p.Close(s.ctx) // its callers have the reason
	}
	s.c.release(s)
}

// keepOpen returns why the replyStream ends.
func (s *replyStream) keepOpen() error {
	var brief restarts
	var down error
	for {
		l, err := s.connect(down)
		if err != nil {
			return err
		}
		s.mu.Lock()
		close(s.mu.replaced)
		s.mu.link, s.mu.replaced, s.mu.down = l, make(chan struct{}), nil
		s.mu.Unlock()
		began := time.Now()
		var sending sync.WaitGroup
		sending.Go(func() { s.send(l) })
		down = s.receive(l)
		l.end()
		sending.Wait()
		select {
		case <-s.closing:
			return ErrClosed
		default:
		}
		// ErrForceClosed: the server has handled an abandoned attempt to connect after this one.
		if !mayResume(down) && !errors.Is(down, ErrForceClosed) {
			return down
		}
		s.c.cfg.log.Info("stream of replies lost", "endpoint", s.endpoint, "err", down)
		brief.pause(s.ctx, time.Since(began))
	}
}

// connect opens a stream at the leader. down is why the last one ended, if there was one.
func (s *replyStream) connect(down error) (l *replyLink, err error) {
	seek := seeking{
		endpoint: s.endpoint, retry: s.c.cfg.retry, hint: leaderHint(down), resumes: down != nil,
		try: func(ctx context.Context, address string) (err error) {
			l, err = s.openAt(ctx, address)
			return err
		},
		failed: func(err error) {
			s.mu.Lock()
			s.mu.down = err
			s.mu.Unlock()
		},
	}
	var silent *silenceError
	if errors.As(down, &silent) {
		seek.avoid = silent.address
	}
	err = s.c.router.seek(s.ctx, seek)
	return l, err
}

// openAt opens a stream at one server.
func (s *replyStream) openAt(ctx context.Context, address string) (*replyLink, error) {
	cc, err := s.c.router.conn(address)
	if err != nil {
		return nil, err
	}
	l := &replyLink{link: newLink(s.ctx, address), out: make(chan *perdurepb.RepliesRequest), wake: make(chan struct{}, 1)}
	err = l.handshake(ctx, s.c.router, s.endpoint, func() error {
		w, err := s.c.router.path(l.ctx, cc.address)
		if err != nil {
			return err
		}
		l.path.Store(w)
		open := perdurepb.NewMessagesClient(w).Reply
		if s.inbox {
			open = perdurepb.NewMessagesClient(w).Inbox
		}
		if l.stream, err = open(l.ctx); err != nil {
			return err
		}
		_ = l.stream.Send(&perdurepb.RepliesRequest{Endpoint: s.endpoint, Secret: s.secret}) // Recv has the reason
		if l.opened, err = l.stream.Recv(); status.Code(err) == codes.Unimplemented {
			return s.unsupported(l.ctx, w)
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
func (s *replyStream) unsupported(ctx context.Context, w *path) error {
	route, err := s.c.router.resolveOver(ctx, w, s.endpoint)
	if err != nil {
		return err
	}
	e := refusal(ErrUnsupported, nil, "server %s runs an earlier version, which has no requests and replies; upgrade it", w.target.address)
	e.Retryable = route.GetLeader().GetAddress() != w.target.address
	return e
}

// send sends replies, confirmations and heartbeats until the stream ends.
func (s *replyStream) send(l *replyLink) {
	tick := time.NewTicker(beat(l.opened.GetHeartbeatMs()))
	defer tick.Stop()
	for last := false; !last; {
		frame := new(perdurepb.RepliesRequest)
		select {
		case frame = <-l.out:
		case <-l.wake:
		case <-tick.C:
			if l.mayMove(len(s.places) > 0) {
				l.move()
			}
		case <-s.closing:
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
func (s *replyStream) receive(l *replyLink) error {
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
			s.answer(r.GetRequest(), replyAnswer{batch: r.GetBatch()})
		}
		for _, o := range frame.GetOutcomes() {
			s.answer(o.GetTicket(), replyAnswer{outcome: o})
		}
	}
}

// answer hands an answer to its caller. It drops late and repeated ones.
func (s *replyStream) answer(number uint64, a replyAnswer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case s.mu.expected[number] <- a:
	default:
	}
}

// expect returns a number, and the channel for the answer with that number. The caller must call forget.
// The number is random, so that a subscriber can reply only to requests that it has seen.
func (s *replyStream) expect(ctx context.Context) (uint64, <-chan replyAnswer, error) {
	select {
	case s.places <- struct{}{}:
	case <-ctx.Done():
		return 0, nil, context.Cause(ctx)
	}
	number, answer := binary.BigEndian.Uint64(randomBytes(8)), make(chan replyAnswer, 1)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.expected[number] = answer
	return number, answer, nil
}

func (s *replyStream) forget(number uint64) {
	s.mu.Lock()
	delete(s.mu.expected, number)
	s.mu.Unlock()
	<-s.places
}

// bind returns a context that also ends with the replyStream, and for its reason.
func (s *replyStream) bind(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(s.ctx, func() { cancel(context.Cause(s.ctx)) })
	return ctx, func() {
		stop()
		cancel(nil)
	}
}

// connected waits until the replyStream has a stream. ctx comes from bind.
func (s *replyStream) connected(ctx context.Context) (*replyLink, error) {
	for {
		s.mu.Lock()
		l, replaced, down := s.mu.link, s.mu.replaced, s.mu.down
		s.mu.Unlock()
		switch {
		case ctx.Err() != nil && down != nil && s.ctx.Err() == nil:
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
