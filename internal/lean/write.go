package lean

import (
	"slices"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// output is the sending half of a connection. conn.mu guards it. The caller of each method in this file has locked that.
type output struct {
	out     buffer    // frames for the next write
	due     bool      // they must not wait for further ones
	unsent  int       // see mostUnsent
	window  int       // how much data the peer takes
	ready   []*stream // whose frames wait for room in out or in window, in the order of their turns
	encoder *hpack.Encoder
	block   buffer // of encoder

	corked    bool // corkTimer runs
	corkTimer *time.Timer

	framed  []http2.FrameHeader // of out, for the watcher
	kept    bool                // framed has the end of a call of Watcher.Keeps
	writing bool                // one goroutine has the turn to write, and owns the fields below
	stalled bool                // the socket has a backlog
	leaving []http2.FrameHeader // of the present write
}

// release writes the frames that are due, and unlocks c.mu.
func (c *conn) release() {
	c.flush()
	c.mu.Unlock()
}

// flush writes the frames that are due, unless another goroutine will. It unlocks c.mu meanwhile, and does not block.
func (c *conn) flush() {
	if c.writing || !c.due && len(c.out.b) < outMost/2 {
		return
	}
	c.writing = true
	for writes := 0; c.pending(); writes++ {
		if c.stalled || writes == ownWrites {
			c.work.Go(c.keepWriting)
			return
		}
		if !c.write() {
			return
		}
	}
}

// keepWriting takes over the turn to write, and may wait for the socket. It locks c.mu itself.
func (c *conn) keepWriting() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.pending() && c.write() {
	}
}

// pending reports whether there is something to write. If not, it ends the turn.
func (c *conn) pending() bool {
	for len(c.ready) > 0 && !c.stalled && c.hasRoom() && (c.window > 0 || c.ready[0].queue.size == 0) {
		s := c.ready[0]
		c.ready, s.scheduled = slices.Delete(c.ready, 0, 1), false
		c.advance(s)
		c.schedule(s)
	}
	if !c.shut && (c.stalled || len(c.out.b) > 0) {
		return true
	}
	if c.writing, c.due = false, false; c.kept && !c.shut {
		c.framed, c.kept = c.report(c.framed), false
	}
	if c.err != nil {
		c.cut(c.err)
	} else if c.drained {
		c.cutSoon(errStopped)
	}
	return false
}

// write waits for the backlog of the socket if there is one, and otherwise hands the buffer to the socket. It unlocks
// c.mu meanwhile. After a failure it returns false, and the turn never ends.
func (c *conn) write() bool {
	var frames buffer
	if !c.stalled {
		if len(c.out.b) >= outFull {
			c.roomy.Broadcast()
		}
		c.uncork()
		frames, c.unsent, c.kept, c.leaving, c.framed = c.out.take(), 0, false, c.framed, c.leaving
	}
	c.mu.Unlock()
	err := c.transmit(frames)
	c.mu.Lock()
	switch {
	case err == nil:
	case c.err != nil:
		c.cut(c.err)
	default:
		c.cutSoon(lost(err)) // the last answers of the peer may still be unread
	}
	return err == nil
}

// transmit is the part of write that runs without the lock.
func (c *conn) transmit(frames buffer) (err error) {
	if c.stalled {
		var patience time.Duration // a server may stop reading to slow its client down
		if c.server {
			patience = c.PingAfter + c.PingTimeout
		}
		c.stalled, err = false, c.socket.drain(patience)
	} else {
		_, err = c.net.Write(frames.b)
		frames.free()
		c.stalled = c.socket.behind()
	}
	if err == nil && !c.stalled {
		c.leaving = c.report(c.leaving)
	}
	return err
}

// report tells the watcher that frames were sent, and returns an empty list. It needs no lock.
func (c *conn) report(sent []http2.FrameHeader) []http2.FrameHeader {
	for _, h := range sent {
		c.watcher.Sent(byte(h.Type), byte(h.Flags), h.StreamID, int(h.Length))
	}
	if cap(sent) > 128 {
		return nil
	}
	return sent[:0]
}

// keep follows a reset by the peer. The watcher forgets that stream, but its frames may wait in the buffer and in the
// backlog. So these count as a whole until they are written.
func (c *conn) keep() {
	if c.watcher != nil && c.writing && !c.kept {
		c.kept = true
		c.watcher.Keeps(2 * outMost)
		c.note(http2.FrameHeader{Type: http2.FrameData, Length: 2 * outMost})
	}
}

// hasRoom reports whether the buffer takes another frame of a stream.
func (c *conn) hasRoom() bool { return len(c.out.b) <= outMost-frameHeaderLen-maxFrame }

// schedule lets a stream take turns if it has something to send. Frames that need no window skip the line.
func (c *conn) schedule(s *stream) {
	hasData := s.queue.size > 0 && s.window > 0
	if s.scheduled || !hasData && s.first == nil && !s.mustClose() {
		return
	}
	if c.due = true; !hasData && c.hasRoom() {
		c.advance(s)
		return
	}
	c.ready, s.scheduled = append(c.ready, s), true
}

// advance is one turn of a stream: it frames the headers, one frame of data, and the end, as far as it can.
func (c *conn) advance(s *stream) {
	s.begin()
	if all := min(s.queue.size, s.window, c.window); all > 0 {
		c.out.grow(min(all+all/maxFrame*frameHeaderLen+frameHeaderLen, outMost-len(c.out.b)))
		n := min(all, maxFrame)
		c.beginData(s, n, s.closing && n == s.queue.size)
		s.queue.moveTo(&c.out, n)
		if s.queue.size < queueMost {
			s.room.Broadcast()
		}
	}
	switch {
	case !s.mustClose():
	case c.server:
		c.headers(s.id, s.final, true)
		s.conclude(errEnded)
	default:
		c.beginData(s, 0, true)
	}
}

// beginData adds the header of a frame with n bytes of data. The last frame of a client closes its side.
func (c *conn) beginData(s *stream, n int, last bool) {
	var flags http2.Flags
	if last && !c.server {
		flags, s.done = http2.FlagDataEndStream, true
	}
	c.out.grow(frameHeaderLen + n)
	c.out.b = append(c.out.b, byte(n>>16), byte(n>>8), byte(n), byte(http2.FrameData), byte(flags), byte(s.id>>24), byte(s.id>>16), byte(s.id>>8), byte(s.id))
	s.window -= n
	c.window -= n
	c.earn(frameEarns + n/bytesEarn)
	c.note(http2.FrameHeader{Type: http2.FrameData, Flags: flags, StreamID: s.id, Length: uint32(n)})
}

func (c *conn) headers(id uint32, fields []hpack.HeaderField, last bool) {
	for _, f := range fields {
		_ = c.encoder.WriteField(f)
	}
	rest := c.block.b
	n := min(len(rest), maxFrame)
	_ = c.framer.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: rest[:n], EndStream: last, EndHeaders: n == len(rest)})
	for rest = rest[n:]; len(rest) > 0; rest = rest[n:] {
		n = min(len(rest), maxFrame)
		_ = c.framer.WriteContinuation(id, n == len(rest), rest[:n])
	}
	c.block.free()
	if c.earn(frameEarns); last {
		c.note(http2.FrameHeader{Type: http2.FrameHeaders, Flags: http2.FlagHeadersEndStream, StreamID: id})
	}
}

func (c *conn) reset(id uint32, code http2.ErrCode) {
	_ = c.framer.WriteRSTStream(id, code)
	c.owe(1)
	c.note(http2.FrameHeader{Type: http2.FrameRSTStream, StreamID: id})
}

// grant lets the peer send n more bytes on a stream, or on the connection.
func (c *conn) grant(id uint32, n int) {
	_ = c.framer.WriteWindowUpdate(id, uint32(n))
	c.owe(1)
}

func (c *conn) ping(data [8]byte) {
	_ = c.framer.WritePing(false, data)
	c.owe(1)
}

// owe counts a frame without data that was added to the buffer.
func (c *conn) owe(weight int) { c.unsent, c.due = c.unsent+weight, true }

func (c *conn) note(h http2.FrameHeader) {
	if c.watcher != nil {
		c.framed = append(c.framed, h)
	}
}
