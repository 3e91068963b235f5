package secure

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"github.com/perdure/perdure/internal/records"
	"github.com/perdure/perdure/internal/socket"
)

// errPlain means that the other side does not use TLS.
var errPlain = errors.New("the other side does not use TLS, which this listener requires")

// handshakeByte is the first byte of a connection with TLS. Connections of clients, operators
// and servers begin with letters.
const handshakeByte = 0x16

// readAhead is how much is read at once from a connection with TLS.
const readAhead = 128 << 10

// A refused connection may send so much, for so long. If it is closed with unread bytes, a reset may destroy the refusal.
const (
	lingerBytes = 256 << 10
	lingerTime  = time.Second
)

// Conn is an accepted connection. Its first byte decides whether it uses TLS.
type Conn struct {
	net.Conn             // the bytes on the wire
	config   *tls.Config // nil: no TLS
	plain    bool        // connections without TLS are accepted too
	ahead    int         // bytes to read ahead with TLS; 0 if the connection does that itself
	refusal  string      // see Listener.Refusal

	once    sync.Once
	settled net.Conn  // reads and writes go through it
	secured *tls.Conn // below it, or nil
	err     error
}

// settle waits for the first byte. The deadline for reading applies.
func (c *Conn) settle() error {
	c.once.Do(func() {
		if c.config == nil {
			c.settled = c.Conn
			return
		}
		first := make([]byte, 1)
		if _, c.err = c.Conn.Read(first); c.err != nil {
			return
		}
		whole := &prefixed{Conn: c.Conn, first: first}
		switch {
		case first[0] == handshakeByte:
			raw := records.NewRaw(whole, c.ahead)
			c.secured = tls.Server(raw, c.config)
			c.settled = records.NewConn(c.secured, raw)
		case c.plain:
			c.settled = whole
		default:
			c.err = errPlain
			c.refuse()
		}
	})
	return c.err
}

// refuse sends the refusal, if there is one. It ignores errors, because the connection ends anyway.
func (c *Conn) refuse() {
	if c.refusal != "" && c.SetDeadline(time.Now().Add(lingerTime)) == nil {
		_, _ = io.WriteString(c.Conn, c.refusal)
		_, _ = io.CopyN(io.Discard, c.Conn, lingerBytes)
	}
}

// TLS returns the TLS connection after its handshake, or nil if the connection has none.
func (c *Conn) TLS() (*tls.Conn, error) {
	if err := c.settle(); err != nil {
		return nil, err
	}
	if c.secured == nil {
		return nil, nil
	}
	return c.secured, c.secured.Handshake()
}

// Settled returns the connection through which reads and writes go. It is nil before the first of them.
func (c *Conn) Settled() net.Conn { return c.settled }

func (c *Conn) Read(b []byte) (int, error) {
	if err := c.settle(); err != nil {
		return 0, err
	}
	return c.settled.Read(b)
}

func (c *Conn) Write(b []byte) (int, error) {
	if err := c.settle(); err != nil {
		return 0, err
	}
	return c.settled.Write(b)
}

// prefixed is a connection of which the first byte was read.
type prefixed struct {
	net.Conn
	first []byte
}

func (p *prefixed) Read(b []byte) (int, error) {
	if len(p.first) > 0 {
		n := copy(b, p.first)
		p.first = p.first[n:]
		return n, nil
	}
	return p.Conn.Read(b)
}

// Socket implements [socket.Wrapper].
func (p *prefixed) Socket() (tcp *net.TCPConn, ahead []byte) {
	if tcp, ahead = socket.Of(p.Conn); tcp != nil {
		ahead, p.first = append(p.first, ahead...), nil
	}
	return tcp, ahead
}

// Listener accepts connections with TLS.
type Listener struct {
	net.Listener
	Refusal string // is sent to a connection that lacks the required TLS

	config *tls.Config
	plain  bool
	ahead  int
}

// Listen puts TLS on a listener. If plain is true, the listener also accepts connections
// without TLS.
func Listen(l net.Listener, config *tls.Config, plain bool) *Listener {
	return &Listener{Listener: l, config: config, plain: plain, ahead: readAhead}
}

// ListenFrugally is Listen for thousands of connections. They keep no buffer for reading ahead.
func ListenFrugally(l net.Listener, config *tls.Config, plain bool) *Listener {
	return &Listener{Listener: l, config: config, plain: plain}
}

// Accept returns a [Conn].
func (l *Listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &Conn{Conn: c, config: l.config, plain: l.plain, ahead: l.ahead, refusal: l.Refusal}, nil
}

// PlainFrom returns a listener that also accepts the connections without TLS that chosen reports. chosen must not block.
func (l *Listener) PlainFrom(chosen func(net.Conn) bool) net.Listener { return &lenient{l, chosen} }

type lenient struct {
	*Listener
	chosen func(net.Conn) bool
}

// Accept returns a [Conn].
func (l *lenient) Accept() (net.Conn, error) {
	accepted, err := l.Listener.Accept()
	if c, ok := accepted.(*Conn); ok && l.chosen(c.Conn) {
		c.plain = true
	}
	return accepted, err
}
