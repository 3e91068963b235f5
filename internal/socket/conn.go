package socket

import (
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

const (
	// readAhead is the size of the buffers for reading. One system call reads a batch of usual size.
	readAhead = 128 << 10
	// waitBuffer is the size of the buffer with which a connection without a socket waits. Most connections are idle.
	waitBuffer = 2 << 10
	// OwnBuffer is the size from which a Read needs no shared buffer, and no copy.
	OwnBuffer = 32 << 10
	// busyFor is how long after its last data a connection hides its reads. The first data after a pause
	// may begin long work. That needs the scheduler's monitor, which preempts, and a plain read wakes it.
	busyFor = 5 * time.Millisecond
)

var buffers = sync.Pool{New: func() any { return new([readAhead]byte) }}

// Wrapper is a connection that can tell which socket its bytes pass unchanged. It hands over the bytes that it has
// read ahead, which must be few.
type Wrapper interface {
	Socket() (tcp *net.TCPConn, ahead []byte)
}

// Of returns the socket of a connection or a Wrapper, or nil. The caller reads ahead first.
func Of(c net.Conn) (tcp *net.TCPConn, ahead []byte) {
	if w, ok := c.(Wrapper); ok {
		return w.Socket()
	}
	tcp, _ = c.(*net.TCPConn)
	return tcp, nil
}

// Conn is a connection that one goroutine at a time reads. Any goroutine may write.
type Conn struct {
	net.Conn
	raw  syscall.RawConn // nil if the bytes do not come from a socket
	pipe *pipe           // nil if they do not come from a Pipe

	buf  []byte // a shared buffer, or own
	own  []byte // of waitBuffer bytes, if there is no socket
	more bool   // the last read has filled its buffer, so the next one will hardly wait
	r, w int
	in   call
	got  time.Time // when data came last

	writing sync.Mutex
	out     call
	once    func(fd uintptr) // writeNow, for TryWrite
}

// call is the state of the present read or write. It is a field, so that neither allocates.
type call struct {
	b   []byte // nil: read into a shared buffer
	n   int
	err error
	try func(fd uintptr) (done bool)
}

// New returns a Conn that takes the place of c.
func New(c net.Conn) *Conn {
	s := &Conn{Conn: c}
	s.pipe, _ = c.(*pipe)
	tcp, ahead := Of(c)
	if len(ahead) > 0 {
		s.buf = buffers.Get().(*[readAhead]byte)[:]
		s.w = copy(s.buf, ahead)
	}
	if tcp != nil && direct {
		s.raw, _ = tcp.SyscallConn() // without it, Read waits with a buffer
	}
	s.in.try, s.out.try = s.readNow, s.writeNow
	s.once = func(fd uintptr) { s.writeNow(fd) }
	return s
}

// Read implements [net.Conn].
func (c *Conn) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	if c.r == c.w {
		if len(p) >= OwnBuffer || c.raw == nil && len(p) >= 4<<10 || c.pipe != nil {
			c.more = false
			return c.read(p)
		}
		var err error
		if c.w, err = c.read(nil); c.w == 0 {
			c.release()
			return 0, err
		}
		c.more = c.w == len(c.buf)
	}
	n := copy(p, c.buf[c.r:c.w])
	if c.r += n; c.r == c.w {
		c.release()
	}
	return n, nil
}

func (c *Conn) release() {
	if len(c.buf) == readAhead {
		buffers.Put((*[readAhead]byte)(c.buf))
	}
	c.buf, c.r, c.w = nil, 0, 0
}

// read waits for data, and reads it into p. If p is nil, it takes a buffer.
func (c *Conn) read(p []byte) (int, error) {
	in := &c.in
	in.b, in.err = p, nil
	defer func() { in.b = nil }()
	if c.raw == nil {
		return c.Conn.Read(c.target())
	}
	switch err := c.raw.Read(in.try); {
	case err != nil || in.err != nil:
		return 0, c.failed("read", err, in.err)
	case in.n == 0:
		return 0, io.EOF
	}
	return in.n, nil
}

// target returns the memory of the present read.
func (c *Conn) target() []byte {
	if c.in.b != nil {
		return c.in.b
	}
	if c.raw != nil || c.more {
		c.buf = buffers.Get().(*[readAhead]byte)[:]
		return c.buf
	}
	if c.own == nil {
		c.own = make([]byte, waitBuffer)
	}
	c.buf = c.own
	return c.buf
}

// readNow reads what has arrived. It returns false if that is nothing.
func (c *Conn) readNow(fd uintptr) bool {
	b, now := c.target(), time.Now()
	for c.in.err = syscall.EINTR; c.in.err == syscall.EINTR; {
		c.in.n, c.in.err = read(fd, b, now.Sub(c.got) < busyFor)
	}
	if c.in.err == syscall.EAGAIN {
		c.release()
		return false
	}
	c.got = now
	return true
}

// Write implements [net.Conn].
func (c *Conn) Write(p []byte) (int, error) {
	if c.raw == nil || len(p) > readAhead {
		c.writing.Lock()
		defer c.writing.Unlock()
		return c.Conn.Write(p)
	}
	return c.write(p, true)
}

// Direct reports whether the connection is a socket or a [Pipe], which TryWrite needs.
func (c *Conn) Direct() bool { return c.raw != nil || c.pipe != nil }

// TryWrite writes as much of p as the socket takes without waiting. No other write may be under way.
// The next Write reports any error.
func (c *Conn) TryWrite(p []byte) int {
	if c.pipe != nil {
		return c.pipe.tryWrite(p)
	}
	n, _ := c.write(p, false)
	return n
}

func (c *Conn) write(p []byte, waits bool) (int, error) {
	c.writing.Lock()
	defer c.writing.Unlock()
	out := &c.out
	out.b, out.n, out.err = p, 0, nil
	var err error
	if waits {
		err = c.raw.Write(out.try)
	} else {
		err = c.raw.Control(c.once) // whatever the deadline
	}
	if out.b = nil; err != nil || out.err != nil {
		return out.n, c.failed("write", err, out.err)
	}
	return out.n, nil
}

// writeNow writes what the socket takes. It returns false if more must follow.
func (c *Conn) writeNow(fd uintptr) bool {
	for out := &c.out; out.n < len(out.b); {
		switch n, err := write(fd, out.b[out.n:]); err {
		case nil:
			out.n += n
		case syscall.EINTR:
		case syscall.EAGAIN:
			return false
		default:
			out.err = err
			return true
		}
	}
	return true
}

// failed returns the error that package net would return. waited is that of the wait for the socket:
// the deadline has passed, or the connection is closed. Otherwise the system call has failed with called.
func (c *Conn) failed(op string, waited, called error) error {
	cause := os.NewSyscallError(op, called)
	if e, ok := waited.(*net.OpError); ok {
		cause = e.Err
	} else if waited != nil {
		cause = waited
	}
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: cause}
}
