package lean

import (
	"cmp"
	"context"
	"io"
	"sync"
	"sync/atomic"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/perdure/perdure/internal/longlock"
)

// clientCall is a call as its caller has it. It implements [grpc.ClientStream].
//
// It begins a second stream only if the server says that it has not seen the first: it refuses that stream, or closes
// the connection below its number. After any other failure the server may have handled the call, and the caller decides.
type clientCall struct {
	client  *Client
	ctx     context.Context
	desc    *grpc.StreamDesc
	method  string
	md      metadata.MD
	options []grpc.CallOption
	unwatch func() bool // ends the wait for the end of ctx

	stream    atomic.Pointer[stream]
	committed atomic.Bool // the stream is the last one
	replay    struct {
		longlock.Mutex // held while the second stream waits for a connection
		sent           []byte
		next           follows
		failure        error // why the second stream could not begin
	}

	once    sync.Once
	outcome atomic.Pointer[error]

	sentLast bool  // of the goroutine that sends
	failed   error // of the goroutine that receives
}

var unary = &grpc.StreamDesc{}

// Invoke implements [grpc.ClientConnInterface].
func (c *Client) Invoke(ctx context.Context, method string, request, answer any, options ...grpc.CallOption) error {
	call, err := c.NewStream(ctx, unary, method, options...)
	if err != nil {
		return err
	}
	if err := call.SendMsg(request); err != nil {
		return err
	}
	return call.RecvMsg(answer)
}

// NewStream implements [grpc.ClientConnInterface].
func (c *Client) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, options ...grpc.CallOption) (grpc.ClientStream, error) {
	call := &clientCall{client: c, ctx: ctx, desc: desc, method: method, options: options}
	call.md, _ = metadata.FromOutgoingContext(ctx)
	c.count(1)
	s, err := call.begin()
	if err != nil {
		call.finish(err)
		return nil, err
	}
	call.stream.Store(s)
	call.unwatch = context.AfterFunc(ctx, func() { call.finish(status.FromContextError(ctx.Err()).Err()) })
	return call, nil
}

func (c *clientCall) begin() (*stream, error) {
	for _, o := range c.options {
		switch o.(type) {
		case grpc.StaticMethodCallOption, grpc.HeaderCallOption, grpc.TrailerCallOption, grpc.OnFinishCallOption:
		default:
			return nil, status.Errorf(codes.Internal, "the lean transport does not know the call option %T", o)
		}
	}
	if err := checkMetadata(c.md); err != nil {
		return nil, err
	}
	for {
		conn, err := c.client.pick(c.ctx)
		if err != nil {
			return nil, err
		}
		if s, err := conn.begin(c.ctx, c.method, c.md, c.desc.ClientStreams); err != errRetired {
			return s, err
		}
	}
}

// finish ends the call, once. err is io.EOF after a success.
func (c *clientCall) finish(err error) {
	c.once.Do(func() {
		c.outcome.Store(&err)
		var header, trailer metadata.MD
		if s := c.stream.Load(); s != nil {
			header, trailer = s.abandon(err)
		}
		c.client.count(-1)
		reported := err
		if err == io.EOF {
			reported = nil
		}
		for _, option := range c.options {
			switch o := option.(type) {
			case grpc.HeaderCallOption:
				*o.HeaderAddr = header
			case grpc.TrailerCallOption:
				*o.TrailerAddr = trailer
			case grpc.OnFinishCallOption:
				o.OnFinish(reported)
			}
		}
	})
}

// abandon resets the stream of a client if it is open, and returns the metadata that has arrived.
func (s *stream) abandon(err error) (header, trailer metadata.MD) {
	s.conn.mu.Lock()
	defer s.conn.release()
	s.reset(http2.ErrCodeCancel, err)
	return s.header, s.trailer
}

// fail is finish for the caller's own goroutines. It returns err.
func (c *clientCall) fail(err error) error {
	c.unwatch()
	c.finish(err)
	return err
}

// SendMsg returns io.EOF if the stream has ended. RecvMsg then has the reason.
func (c *clientCall) SendMsg(m any) error {
	if c.sentLast {
		return c.fail(status.Error(codes.Internal, "SendMsg was called after the last message"))
	}
	e, err := c.client.options.encode(m, c.client.options.MaxSend)
	switch {
	case err != nil:
		return c.fail(err)
	case !c.desc.ClientStreams:
		c.sentLast = true
		c.send(&e, nothing)
	case !c.send(&e, anything):
		return io.EOF
	}
	return nil
}

func (c *clientCall) CloseSend() error {
	if !c.sentLast {
		c.sentLast = true
		c.send(&message{}, nothing)
	}
	return nil
}

func (c *clientCall) send(e *message, next follows) bool {
	s := c.remember(e, next)
	if s.send(e, next) {
		return true
	}
	replaced, _ := c.again(s) // RecvMsg reports why not
	return replaced
}

// remember keeps a copy of a message while the call may begin again. It returns the stream on which to send the message.
func (c *clientCall) remember(e *message, next follows) *stream {
	if c.committed.Load() {
		return c.stream.Load()
	}
	c.replay.Lock()
	defer c.replay.Unlock()
	if c.committed.Load() || len(c.replay.sent)+e.size() > replayMost {
		c.commitLocked()
	} else {
		c.replay.sent, c.replay.next = e.appendTo(c.replay.sent), next
	}
	return c.stream.Load()
}

func (c *clientCall) commit() {
	if !c.committed.Load() {
		c.replay.Lock()
		defer c.replay.Unlock()
		c.commitLocked()
	}
}

func (c *clientCall) commitLocked() {
	c.replay.sent = nil
	c.committed.Store(true)
}

// again reports whether another stream has taken the place of one that has ended. That stream has got all messages.
// The error says why it could not begin.
func (c *clientCall) again(old *stream) (bool, error) {
	old.conn.mu.Lock()
	unseen := old.unseen
	old.conn.mu.Unlock()
	if !unseen {
		return false, nil
	}
	c.replay.Lock()
	defer c.replay.Unlock()
	if c.committed.Load() || c.outcome.Load() != nil {
		return c.stream.Load() != old, c.replay.failure
	}
	defer c.commitLocked()
	s, err := c.begin()
	if err != nil {
		c.replay.failure = err
		return false, err
	}
	s.conn.mu.Lock()
	if sent := c.replay.sent; len(sent) > 0 || c.replay.next == nothing {
		s.put(&message{tail: sent}, c.replay.next)
	}
	s.conn.release()
	c.stream.Store(s)
	if err := c.outcome.Load(); err != nil { // finish may have seen the old stream
		s.abandon(*err)
	}
	return true, nil
}

// RecvMsg returns io.EOF after the last message of a call that has succeeded, and otherwise a status.
func (c *clientCall) RecvMsg(m any) error {
	if c.failed != nil {
		return c.failed
	}
	s := c.stream.Load()
	err := s.recv(m)
	if err != nil {
		replaced, whyNot := c.again(s)
		if err = cmp.Or(whyNot, err); replaced {
			s = c.stream.Load()
			err = s.recv(m)
		}
	}
	c.commit()
	switch {
	case c.desc.ServerStreams:
	case err == io.EOF:
		err = status.Error(codes.Internal, "the server has sent no answer")
	case err == nil:
		if err = cutOff(s.readPrefix(s.prefix[:])); err == io.EOF {
			c.failed = c.fail(err)
			return nil
		} else if err == nil {
			err = status.Error(codes.Internal, "the server has sent a second answer")
		}
	}
	if err != nil {
		c.failed = c.fail(err)
	}
	return err
}

// Header waits for the headers of the server. It returns nil if the call has ended without them.
func (c *clientCall) Header() (metadata.MD, error) {
	for {
		s := c.stream.Load()
		s.conn.mu.Lock()
		for !s.answered && s.ended == nil {
			s.arrived.Wait()
		}
		header := s.header
		s.conn.mu.Unlock()
		if replaced, _ := c.again(s); !replaced { // RecvMsg reports why not
			return header, nil
		}
	}
}

func (c *clientCall) Trailer() metadata.MD {
	s := c.stream.Load()
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	return s.trailer
}

// Context returns the caller's context, for [CorkOf]. From then on, the call does not begin again.
func (c *clientCall) Context() context.Context {
	c.commit()
	return context.WithValue(c.ctx, streamKey{}, c.stream.Load())
}
