package socket

import (
	"io"
	"net"
	"os"
	"sync"
	"time"
)

const (
	// pipeRoom bounds the unread bytes of one direction of a pipe. Then Write waits.
	pipeRoom = 256 << 10
	// pipeKept is the largest buffer that an empty direction keeps for itself.
	pipeKept = 4 << 10
)

// pipeBuffers has the buffers of directions that have needed more than pipeKept.
var pipeBuffers = sync.Pool{New: func() any { return new([pipeRoom]byte) }}

// Pipe returns the ends of a connection within the process. Unlike [net.Pipe], it has a buffer as a socket does. So a
// writer does not wait for the reader, and [Conn.TryWrite] works.
func Pipe() (a, b net.Conn) {
	there, back := new(direction), new(direction)
	there.changed.L, back.changed.L = there, back
	return &pipe{in: back, out: there}, &pipe{in: there, out: back}
}

type pipe struct{ in, out *direction }

// direction has the bytes from one end to the other.
type direction struct {
	sync.Mutex
	changed        sync.Cond
	buf            []byte
	at             int // of the first unread byte
	reader, writer pipeSide
}

type pipeSide struct {
	closed   bool
	deadline time.Time
	timer    *time.Timer // wakes the side at its deadline
}

// ended returns why a side cannot continue, or nil.
func (s *pipeSide) ended() error {
	switch {
	case s.closed:
		return net.ErrClosed
	case !s.deadline.IsZero() && !time.Now().Before(s.deadline):
		return os.ErrDeadlineExceeded
	}
	return nil
}

// Read implements [net.Conn].
func (p *pipe) Read(b []byte) (int, error) {
	d := p.in
	d.Lock()
	defer d.Unlock()
	for {
		switch err := d.reader.ended(); {
		case err != nil:
			return 0, err
		case len(d.buf) > 0:
			return d.take(b), nil
		case d.writer.closed:
			return 0, io.EOF
		}
		d.changed.Wait()
	}
}

func (d *direction) take(b []byte) int {
	n := copy(b, d.buf[d.at:])
	if d.at += n; d.at < len(d.buf) {
		return n
	}
	if d.buf, d.at = d.buf[:0], 0; cap(d.buf) == pipeRoom {
		pipeBuffers.Put((*[pipeRoom]byte)(d.buf[:pipeRoom]))
		d.buf = nil
		d.changed.Broadcast() // a writer may wait
	}
	return n
}

// Write implements [net.Conn].
func (p *pipe) Write(b []byte) (n int, err error) {
	d := p.out
	d.Lock()
	defer d.Unlock()
	for {
		if err := d.writer.ended(); err != nil {
			return n, err
		}
		if d.reader.closed {
			return n, io.ErrClosedPipe
		}
		if n += d.add(b[n:]); n == len(b) {
			return n, nil
		}
		d.changed.Wait()
	}
}

// tryWrite writes as much as the buffer takes, whatever the deadline.
func (p *pipe) tryWrite(b []byte) int {
	d := p.out
	d.Lock()
	defer d.Unlock()
	if d.writer.closed || d.reader.closed {
		return 0
	}
	return d.add(b)
}

func (d *direction) add(b []byte) int {
	b = b[:min(len(b), pipeRoom-len(d.buf))]
	switch need := len(d.buf) + len(b); {
	case len(b) == 0:
		return 0
	case need <= cap(d.buf):
	case need <= pipeKept:
		d.buf = make([]byte, 0, pipeKept)
	default:
		d.buf = append(pipeBuffers.Get().(*[pipeRoom]byte)[:0], d.buf...)
	}
	d.buf = append(d.buf, b...)
	d.changed.Broadcast()
	return len(b)
}

// Close implements [net.Conn]. The other end can still read what this one has written.
func (p *pipe) Close() error {
	p.in.set(&p.in.reader, true, time.Time{})
	p.out.set(&p.out.writer, true, time.Time{})
	return nil
}

// set gives a side a deadline, and may close it.
func (d *direction) set(s *pipeSide, closes bool, deadline time.Time) {
	d.Lock()
	defer d.Unlock()
	if s.timer != nil {
		s.timer.Stop()
	}
	if s.closed, s.deadline, s.timer = s.closed || closes, deadline, nil; !s.closed && !deadline.IsZero() {
		s.timer = time.AfterFunc(time.Until(deadline), func() {
			d.Lock()
			defer d.Unlock()
			d.changed.Broadcast()
		})
	}
	d.changed.Broadcast()
}

// SetDeadline implements [net.Conn].
func (p *pipe) SetDeadline(t time.Time) error {
	p.in.set(&p.in.reader, false, t)
	return p.SetWriteDeadline(t)
}

// SetReadDeadline implements [net.Conn].
func (p *pipe) SetReadDeadline(t time.Time) error {
	p.in.set(&p.in.reader, false, t)
	return nil
}

// SetWriteDeadline implements [net.Conn].
func (p *pipe) SetWriteDeadline(t time.Time) error {
	p.out.set(&p.out.writer, false, t)
	return nil
}

// LocalAddr implements [net.Conn].
func (*pipe) LocalAddr() net.Addr { return pipeAddress{} }

// RemoteAddr implements [net.Conn].
func (*pipe) RemoteAddr() net.Addr { return pipeAddress{} }

type pipeAddress struct{}

// Network implements [net.Addr].
func (pipeAddress) Network() string { return "pipe" }

func (pipeAddress) String() string { return "pipe" }
