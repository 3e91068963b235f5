package records

import (
	"bufio"
	"io"
	"net"
	"sync"

	"github.com/perdure/perdure/internal/longlock"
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
	ahead io.Reader

	mu   longlock.Mutex
	held *[]byte // nil: records are sent at once
	err  error   // of a Write. Records were lost, so nothing may follow
}

// NewRaw returns the connection over which TLS runs. If ahead is not 0, it reads so many bytes
// ahead.
func NewRaw(c net.Conn, ahead int) *Raw {
	r := &Raw{Conn: c, ahead: c}
	if ahead > 0 {
		r.ahead = bufio.NewReaderSize(c, ahead)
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
	var n int
	n, r.err = r.Conn.Write(b)
	return n, r.err
}

// hold keeps what is written until flush.
func (r *Raw) hold() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.held = buffers.Get().(*[]byte)
}

func (r *Raw) flush() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	held := r.held
	r.held = nil
	if r.err == nil && len(*held) > 0 {
		_, r.err = r.Conn.Write(*held)
	}
	*held = (*held)[:0]
	buffers.Put(held)
	return r.err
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
	return n + sent, err
}
