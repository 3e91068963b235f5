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

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
)

// maxExpected bounds the calls of Request or Reply that use a replyStream at once. It equals the server's
// window for replies. Further calls wait.
const maxExpected = 4096

// replyKey names a replyStream of a client.
type replyKey struct {
	endpoint string
	inbox    bool // the replyStream receives replies; otherwise it sends them

	bySubject  bool   // the leader checks the subjects of the requests
	publishKey string // if it is set, the replyStream serves only one call
}

// replyStream keeps a stream of Inbox or Reply open at the leader of an endpoint. The first call that needs it
// starts it. It ends with the client or with a permanent error; then the next call starts another one.
//
// One goroutine, run, opens streams and reads them. A second one sends.
type replyStream struct {
	replyKey
	c        *Client
	secret   []byte // of the inbox
	digest   []byte // of the publish key and the request; it is set before begin
	ctx      context.Context
	stop     context.CancelCauseFunc
	begun    chan struct{} // closed by begin
	closing  chan struct{} // closed by Close
	closed   sync.Once
	done     chan struct{} // closed when run has ended
	places   chan struct{} // has an element for each expected answer
	requests *sharedPublisher

	mu struct {
		sync.Mutex
		link     *replyLink    // the last one; nil before the first
		replaced chan struct{} // closed when link changes
		down     error         // why the last attempt to connect failed
		expected map[uint64]chan replyAnswer

		rejections int           // that are under way
		told       chan struct{} // closed when they have ended; nil before the first
	}
}

// replyAnswer is what a caller waits for: a reply, or the outcome of one.
type replyAnswer struct {
	batch    []byte
	rejected bool // the batch has the reason
	outcome  *perdurepb.ReplyOutcome
}

// replyLink is one stream of a replyStream.
type replyLink struct {
	*route.Link
	stream   grpc.BidiStreamingClient[perdurepb.RepliesRequest, perdurepb.RepliesResponse]
	opened   *perdurepb.RepliesResponse
	out      chan *perdurepb.RepliesRequest
	received atomic.Uint64 // replies that the sender must confirm
	wake     wakeUp
}

// replyStream returns a replyStream, and starts it if necessary. With a publish key it is a new one, which waits for begin.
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
		replyKey: key, c: c, begun: make(chan struct{}), closing: make(chan struct{}), done: make(chan struct{}),
		places: make(chan struct{}, maxExpected), requests: newSharedPublisher(),
	}
	if key.inbox {
		s.secret = randomBytes(perdurepb.InboxSecretSize)
	}
	s.ctx, s.stop = context.WithCancelCause(c.ctx)
	s.mu.replaced, s.mu.expected = make(chan struct{}), map[uint64]chan replyAnswer{}
	c.mu.children[s] = struct{}{}
	if key.publishKey == "" {
		c.mu.replyStreams[key] = s
		s.begin()
	}
	c.spawned.Go(s.run)
	return s, nil
}

// begin lets run open the first stream.
func (s *replyStream) begin() { close(s.begun) }

func randomBytes(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // never fails
	return b
}

func (s *replyStream) uses() string { return s.endpoint }

// Close confirms the last replies and tells the server that the requester will not return, so that no
// replier waits for it.
func (s *replyStream) Close(context.Context) error {
	s.awaitRejections()
	s.closed.Do(func() { close(s.closing) })
	s.mu.Lock()
	l := s.mu.link
	s.mu.Unlock()
	if l != nil {
		awaitGrace(l.Ctx.Done())
	}
	s.stop(ErrClosed)
	<-s.done
	return nil
}

// run serves the stream, and cleans up when it has ended.
func (s *replyStream) run() {
	defer close(s.done)
	select {
	case <-s.begun:
	case <-s.ctx.Done():
	}
	stream := route.Resumable[*replyLink]{
		Target: s.c.router.LeaderOf(s.endpoint), Life: s.ctx, Policy: route.ResumeAlways, Open: s.openLink, Serve: s.serve,
		Resuming: func(err error) { s.c.cfg.Log.Info("stream of replies lost", "endpoint", s.endpoint, "err", err) },
		Failed: func(err error) {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.mu.down = err
		},
	}
	err := stream.Read()
	s.c.mu.Lock()
	delete(s.c.mu.replyStreams, s.replyKey)
	s.c.mu.Unlock()
	s.stop(err)
	s.requests.stop(s.ctx, err)
	s.c.release(s)
}

// openLink opens a stream at one server.
func (s *replyStream) openLink(ctx context.Context, to *route.Link) (*replyLink, error) {
	l := &replyLink{Link: to, out: make(chan *perdurepb.RepliesRequest), wake: newWakeUp()}
	err := l.Handshake(ctx, func(messages perdurepb.MessagesClient) (err error) {
		open := messages.Reply
		if s.inbox {
			open = messages.Inbox
		}
		if l.stream, err = open(l.Ctx); err != nil {
			return err
		}
		_ = l.stream.Send(&perdurepb.RepliesRequest{Endpoint: s.endpoint, Secret: s.secret, PublishKey: s.digest}) // Recv has the reason
		l.opened, err = l.stream.Recv()
		if why := l.opened.GetUnsupported(); why != "" {
			return clienterr.Refusal(ErrUnsupported, nil, "%s", why)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	l.Watch(l.opened.GetHeartbeatMs(), l.opened.GetTimeoutMs())
	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.mu.replaced)
	s.mu.link, s.mu.replaced, s.mu.down = l, make(chan struct{}), nil
	return l, nil
}

// serve returns why a link has ended.
func (s *replyStream) serve(l *replyLink) error {
	err := l.Converse(func() { s.send(l) }, func() error { return s.receive(l) })
	select {
	case <-s.closing:
		return ErrClosed
	default:
	}
	// The server has handled an abandoned attempt to connect after this one. With a key, a repeat has taken the inbox.
	if errors.Is(err, ErrForceClosed) && s.publishKey == "" {
		return route.Reopen(err)
	}
	return err
}

// send sends replies, confirmations and heartbeats until the stream ends.
func (s *replyStream) send(l *replyLink) {
	tick := time.NewTicker(route.Beat(l.opened.GetHeartbeatMs()))
	defer tick.Stop()
	for last := false; !last; {
		frame := new(perdurepb.RepliesRequest)
		select {
		case frame = <-l.out:
		case <-l.wake:
		case <-tick.C:
			if l.MayMove(len(s.places) > 0) {
				l.Move()
			}
		case <-s.closing:
			last = true
		case <-l.Ctx.Done():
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
			return l.Reason(err)
		}
		l.Heard()
		if r := frame.GetReply(); r != nil {
			l.received.Add(1) // first, because the caller may close the client at once
			l.wake.nudge()
			s.answer(r.GetRequest(), replyAnswer{batch: r.GetBatch()})
			s.answer(rejectionOf(r.GetRequest()), replyAnswer{batch: r.GetBatch(), rejected: true}) // only one of both is expected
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
	number := binary.BigEndian.Uint64(randomBytes(8))
	answer, err := s.expectNumber(ctx, number)
	return number, answer, err
}

func (s *replyStream) expectNumber(ctx context.Context, number uint64) (<-chan replyAnswer, error) {
	select {
	case s.places <- struct{}{}:
	case <-ctx.Done():
		return nil, waited(ctx, errors.New("too many requests wait for their replies"))
	}
	answer := make(chan replyAnswer, 1)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.expected[number] = answer
	return answer, nil
}

func (s *replyStream) forget(number uint64) {
	s.mu.Lock()
	delete(s.mu.expected, number)
	s.mu.Unlock()
	<-s.places
}

// connected waits until the replyStream has a stream. ctx must end with s.ctx.
func (s *replyStream) connected(ctx context.Context) (*replyLink, error) {
	for {
		s.mu.Lock()
		l, replaced, down := s.mu.link, s.mu.replaced, s.mu.down
		s.mu.Unlock()
		switch {
		case ctx.Err() != nil && down != nil && s.ctx.Err() == nil:
			return nil, route.EndOf(ctx, down)
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case l != nil && l.Ctx.Err() == nil:
			return l, nil
		}
		select {
		case <-replaced:
		case <-ctx.Done():
		}
	}
}
