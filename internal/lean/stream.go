package lean

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// errEnded is why the stream of a server has ended. The handler gets the error of its context instead.
var errEnded = errors.New("the call has ended")

// stream is one stream of either side. One goroutine may send while another one receives. conn.mu guards the fields
// from window on.
type stream struct {
	conn   *conn
	id     uint32
	ctx    context.Context
	opened time.Duration // age of the connection
	corked atomic.Bool
	prefix [prefixLen]byte // of the goroutine that receives

	window       int // how much data the peer takes
	queue        outbox
	first, final []hpack.HeaderField // of a server: headers that are not framed yet, and trailers
	scheduled    bool                // it is in conn.ready
	closing      bool                // it takes no more messages
	done         bool                // its last frame is framed, or never will be
	room         sync.Cond           // the queue is shorter, or closing is set

	in       inbox
	credit   int       // how much data the peer may send
	wanted   int       // bytes for which the receiver waits
	peerDone bool      // the peer has closed its side
	ended    error     // what the receiver gets after the inbox
	arrived  sync.Cond // what the receiver waits for may be there
	sleeper  func()    // see Idler.Sleep

	answered        bool        // the server has sent its headers
	header, trailer metadata.MD // of the server
	unseen          bool        // the server has said that it has not handled the stream, and never will
	cancel          func()      // of a server; ends ctx
}

// open adds a stream. The caller has locked c.mu.
func (c *conn) open(ctx context.Context, id uint32) *stream {
	s := &stream{conn: c, id: id, ctx: ctx, opened: c.age(), window: c.peerWindow, credit: c.StreamWindow}
	s.room.L, s.arrived.L, c.streams[id] = &c.mu, &c.mu, s
	return s
}

// follows says what comes after a message.
type follows uint8

const (
	anything follows = iota
	nothing          // it closes the side of a client
	trailers         // at once, so they share its write
)

// send takes a message over. It blocks while earlier ones wait, and reports false if the stream takes no more.
func (s *stream) send(e *message, next follows) bool {
	s.conn.mu.Lock()
	defer s.conn.release()
	for s.queue.size >= queueMost && e.size() > 0 && !s.closing {
		s.room.Wait()
	}
	return s.put(e, next)
}

// recv receives a message. The error is io.EOF after the last one, and otherwise a status or errEnded.
func (s *stream) recv(m any) error {
	if err := s.readPrefix(s.prefix[:]); err != nil {
		return cutOff(err)
	}
	n, most := int64(binary.BigEndian.Uint32(s.prefix[1:])), s.conn.MaxReceive
	switch {
	case n > int64(most):
		return status.Errorf(codes.ResourceExhausted, "received message larger than max (%d vs. %d)", n, most)
	case s.prefix[0] != 0:
		return status.Error(codes.Internal, "received a compressed message")
	}
	data, err := s.readBody(int(n))
	if err != nil {
		return cutOff(err)
	}
	defer data.Free()
	if err := s.conn.Unmarshal(data, m); err != nil {
		return status.Errorf(codes.Internal, "failed to unmarshal the received message: %v", err)
	}
	return nil
}

func cutOff(err error) error {
	if err == io.ErrUnexpectedEOF {
		return status.Error(codes.Internal, "the stream has ended within a message")
	}
	return err
}

func (s *stream) readPrefix(prefix []byte) error {
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	err := s.await(len(prefix), false)
	if err == nil {
		s.in.copyTo(prefix)
	}
	return err
}

// readBody returns the n bytes after a prefix, as [inbox.take] does. The peer may send them even if the window is smaller.
func (s *stream) readBody(n int) (mem.BufferSlice, error) {
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	if err := s.await(n, true); err != nil {
		return nil, err
	}
	return s.in.take(n), nil
}

// The caller of the remaining methods has locked conn.mu.

// await waits until the inbox has n bytes. begun says that the prefix of their message was read.
func (s *stream) await(n int, begun bool) error {
	s.wanted = n
	s.widen()
	s.conn.flush()
	for s.in.size < n && s.ended == nil {
		s.arrived.Wait()
	}
	if s.wanted = 0; s.in.size >= n {
		return nil
	}
	if s.ended == io.EOF && (begun || s.in.size > 0) {
		s.ended = io.ErrUnexpectedEOF
	}
	s.in.drop()
	return s.ended
}

// widen lets the peer send a window beyond the bytes for which the receiver waits.
func (s *stream) widen() {
	window := s.conn.StreamWindow
	if owed := window + s.wanted - s.in.size - s.credit; owed >= window/4 && s.ended == nil {
		s.credit += owed
		s.conn.grant(s.id, owed)
	}
}

// receive takes the pooled data of a frame over. length includes the padding.
func (s *stream) receive(data *[]byte, length int) {
	s.credit -= length
	n := len(*data)
	if n == 0 || s.ended != nil {
		buffers.Put(data)
	} else if s.in.add(data); s.in.size >= s.wanted {
		s.announce()
	}
	if n < length {
		s.widen()
	}
}

// halfClose says that a client sends nothing more.
func (s *stream) halfClose() {
	if s.peerDone = true; s.ended == nil {
		s.ended = io.EOF
		s.announce()
	}
}

// put is send without waiting.
func (s *stream) put(e *message, next follows) bool {
	defer buffers.Put(e.scratch)
	c := s.conn
	if s.closing {
		return false
	}
	if s.closing = next == nothing; c.server {
		s.answer()
	}
	if s.queue.size > 0 || len(c.ready) > 0 || e.size() > min(s.window, c.window, maxFrame) || !c.hasRoom() {
		s.queue.add(e)
		c.schedule(s)
		c.due = true // the peer may give the stream a window only when it has the headers
		return true
	}
	s.begin()
	c.beginData(s, e.size(), s.closing)
	c.out.b = e.appendTo(c.out.b)
	switch {
	case next == trailers:
	case next == anything && s.corked.Load():
		c.cork()
	default:
		c.due = true
	}
	return true
}

// answer fixes the headers of a server.
func (s *stream) answer() {
	if !s.answered {
		s.answered, s.first = true, appendMetadata(responseFields("200"), s.header)
	}
}

// begin frames these headers.
func (s *stream) begin() {
	if s.first != nil {
		s.conn.headers(s.id, s.first, false)
		s.first = nil
	}
}

// mustClose reports whether only the end of this side remains to be sent.
func (s *stream) mustClose() bool { return s.closing && s.queue.size == 0 && !s.done }

// allow changes the window for sending. It reports false if that becomes too large.
func (s *stream) allow(more int) bool {
	if more > 0 && s.window > maxWindow-more {
		return false
	}
	s.window += more
	s.conn.schedule(s)
	return true
}

// stop lets all further sending and receiving fail. A client still gets the messages that have arrived.
func (s *stream) stop(err error) {
	if s.conn.server {
		s.cancel()
		s.in.drop()
		s.ended = errEnded
	} else if s.ended == nil {
		s.ended = err
	}
	s.closing = true
	s.room.Broadcast()
	s.announce()
}

// end removes the stream from its connection, with all that it has not framed.
func (s *stream) end(err error) {
	c := s.conn
	if c.streams[s.id] != s {
		return
	}
	delete(c.streams, s.id)
	s.stop(err)
	if s.scheduled {
		c.ready = slices.DeleteFunc(c.ready, func(other *stream) bool { return other == s })
	}
	s.queue, s.first, s.final, s.scheduled, s.done = outbox{}, nil, nil, false, true
	if c.age()-s.opened >= rashReset {
		c.earn(1)
	}
	c.roomy.Broadcast()
	c.side.changed()
}

// reset ends the stream, and tells the peer.
func (s *stream) reset(code http2.ErrCode, err error) {
	if s.conn.streams[s.id] == s {
		s.conn.reset(s.id, code)
		s.end(err)
	}
}

// conclude ends a stream whose server has sent its last frame. If the client has not, a reset closes that side.
func (s *stream) conclude(err error) {
	if s.conn.server && s.peerDone || !s.conn.server && s.done {
		s.end(err)
	} else {
		s.reset(http2.ErrCodeNo, err)
	}
}
