package records

import (
	"bufio"
	"bytes"
	"io"
	"net"
	"sync"

	"github.com/perdure/perdure/internal/longlock"
	"github.com/perdure/perdure/internal/socket"
)

const (
	// recordSize is how much data fits into a record.
	recordSize = 16 << 10
	// together is how much data is sent at once. Its ciphertext still fits into the cache of a
	// processor.
	together = 8 * recordSize
	// overhead is more than what TLS adds to that.
	overhead = 1 << 10
)

// buffers hold records that are sent together.
var buffers = sync.Pool{New: func() any {
	b := make([]byte, 0, together+overhead)
	return &b
}}

// Raw is the connection below TLS.
type Raw struct {
	net.Conn
	ahead  io.Reader
	socket *socket.Conn // nil if nothing can be written without waiting

	mu   longlock.Mutex
	held *[]byte // nil: records are sent at once
	late []byte  // records that the socket did not take from a TryWrite
	err  error   // of a Write. Records were lost, so nothing may follow
}

// NewRaw returns the connection over which TLS runs. If ahead is not 0, it reads so many bytes
// ahead, and uses the socket of c directly if there is one.
func NewRaw(c net.Conn, ahead int) *Raw {
	if ahead == 0 {
		return &Raw{Conn: c, ahead: c}
	}
	s := socket.New(c)
	r := &Raw{Conn: s, ahead: bufio.NewReaderSize(s, ahead)}
	if s.Direct() {
		r.socket = s
	}
	return r
}

// Read implements [net.Conn].
func (r *Raw) Read(b []byte) (int, error) { return r.ahead.Read(b) }

// Write implements [net.Conn].
func (r *Raw) Write(b []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err != nil {
		return 0, r.err
	}
	if r.held != nil {
		*r.held = append(*r.held, b...)
		return len(b), nil
	}
	n := r.send(b)
	return n, r.err
}

// send writes b behind the late records. The caller holds mu.
func (r *Raw) send(b []byte) (n int) {
	if r.err == nil && len(r.late) > 0 {
		_, r.err = r.Conn.Write(r.late)
		r.late = nil
	}
	if r.err == nil && len(b) > 0 {
		n, r.err = r.Conn.Write(b)
	}
	return n
}

// hold keeps what is written until flush.
func (r *Raw) hold() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.held = buffers.Get().(*[]byte)
}

// tryHold is hold, unless an earlier write is not complete.
func (r *Raw) tryHold() bool {
	if !r.mu.TryLock() {
		return false
	}
	defer r.mu.Unlock()
	if r.err != nil || len(r.late) > 0 {
		return false
	}
	r.held = buffers.Get().(*[]byte)
	return true
}

func (r *Raw) flush() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.send(*r.held)
	r.release()
	return r.err
}

// tryFlush is flush without waiting. It reports whether the socket has taken all.
func (r *Raw) tryFlush() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if n := r.socket.TryWrite(*r.held); n < len(*r.held) {
		r.late = bytes.Clone((*r.held)[n:])
	}
	r.release()
	return len(r.late) == 0
}

func (r *Raw) release() {
	*r.held = (*r.held)[:0]
	buffers.Put(r.held)
	r.held = nil
}

// Conn is the connection above TLS.
type Conn struct {
	net.Conn // with TLS
	raw      *Raw
	writing  longlock.Mutex
}

// NewConn returns the connection that uses TLS over raw.
func NewConn(secured net.Conn, raw *Raw) *Conn { return &Conn{Conn: secured, raw: raw} }

// Write implements [net.Conn].
func (c *Conn) Write(p []byte) (n int, err error) {
	c.writing.Lock()
	defer c.writing.Unlock()
	for len(p)-n > recordSize {
		c.raw.hold()
		sent, err := c.Conn.Write(p[n:min(len(p), n+together)])
		if lost := c.raw.flush(); err == nil {
			err = lost
		}
		if err != nil {
			return n, err
		}
		n += sent
	}
	if n == len(p) && n > 0 {
		return n, nil
	}
	sent, err := c.Conn.Write(p[n:])
	if err == nil && len(p) == 0 {
		_, err = c.raw.Write(nil) // what a TryWrite has left
	}
	return n + sent, err
}

// NetConn returns the connection below TLS, for its options.
func (c *Conn) NetConn() net.Conn { return c.raw.Conn }

// Direct reports whether the connection runs over a socket, which TryWrite needs.
func (c *Conn) Direct() bool { return c.raw.socket != nil }

// TryWrite encrypts a small p, and sends as much as the socket takes without waiting. The handshake must be
// complete. Unless sent is true, the caller must Write p[n:] next, even if that is empty. That Write reports any error.
func (c *Conn) TryWrite(p []byte) (n int, sent bool) {
	if !c.writing.TryLock() {
		return 0, false
	}
	defer c.writing.Unlock()
	if !c.raw.tryHold() {
		return 0, false
	}
	n, err := c.Conn.Write(p)
	return n, c.raw.tryFlush() && err == nil
}
