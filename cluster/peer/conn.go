package peer

import (
	"bufio"
	"context"
	"net"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/perdure/perdure/internal/records"
	"github.com/perdure/perdure/internal/socket"
)

// identity is what a server says about itself in the handshake.
type identity struct {
	server      uint64
	name        string
	realm       [16]byte
	incarnation uint64

	foreign bool // it is known to be of another realm
	lane    int  // of an append connection
}

// conn is one connection. One goroutine reads and one writes.
type conn struct {
	net.Conn
	socket *socket.Conn
	in     frameReader
	remote identity  // set by the handshake
	group  uint64    // of the last append or answer that was received
	mixed  time.Time // when that group last changed
	ties   []func() bool

	reading, writing deadline
}

func newConn(nc net.Conn) *conn {
	if tcp, ok := nc.(*net.TCPConn); ok {
		// Best effort: a connection that refuses these is broken anyhow, and the
		// first read or write says so.
		_ = tcp.SetNoDelay(true)
		_ = tcp.SetKeepAliveConfig(keepAlive)
	}
	s := socket.New(nc)
	return &conn{Conn: nc, socket: s, in: frameReader{r: bufio.NewReaderSize(s, socket.OwnBuffer)}}
}

// quickWriter returns nil if the connection cannot write without waiting. Call it after the handshake.
func (c *conn) quickWriter() quickWriter {
	if c.socket.Direct() {
		return func(b []byte) (int, bool) {
			n := c.socket.TryWrite(b)
			return n, n == len(b)
		}
	}
	nc := c.Conn
	if either, ok := nc.(interface{ Settled() net.Conn }); ok { // accepted with or without TLS
		nc = either.Settled()
	}
	if secured, ok := nc.(*records.Conn); ok && secured.Direct() {
		return secured.TryWrite
	}
	return nil
}

// deadline is the time at which a connection's reads end, or its writes. Each change resets a timer, so a deadline
// lies a little further than asked, and serves all frames until then. Nothing else may set it in between.
type deadline struct{ at time.Time }

// deadlineSlack is the part of a timeout by which a deadline may be late.
const deadlineSlack = 128

// renew calls set unless the deadline is still about timeout away.
func (d *deadline) renew(timeout time.Duration, set func(time.Time) error) error {
	now, most := time.Now(), timeout+timeout/deadlineSlack
	if left := d.at.Sub(now); left >= timeout && left <= most {
		return nil
	}
	d.at = now.Add(most)
	return set(d.at)
}

// soleAfter is how long a connection must have carried messages of only one group before
// work for that group may delay it.
const soleAfter = time.Second

// sole reports whether only this group has used the connection lately.
func (c *conn) sole(group uint64, now time.Time) bool {
	if c.group != group {
		if c.group != 0 {
			c.mixed = now
		}
		c.group = group
	}
	return now.Sub(c.mixed) > soleAfter
}

// tie closes the connection when ctx ends.
func (c *conn) tie(ctx context.Context) {
	c.ties = append(c.ties, context.AfterFunc(ctx, func() { c.Conn.Close() }))
}

// end closes the connection and unties it.
func (c *conn) end() {
	for _, untie := range c.ties {
		untie()
	}
	c.Conn.Close()
}

// write sends one frame within timeout.
func (c *conn) write(kind byte, payload []byte, timeout time.Duration) error {
	if err := c.SetWriteDeadline(time.Now().Add(timeout)); err != nil {
		return err
	}
	_, err := c.Conn.Write(appendFrame(nil, kind, payload))
	return err
}

// writeProto sends one frame of the handshake.
func (c *conn) writeProto(kind byte, m proto.Message, timeout time.Duration) error {
	b, err := proto.Marshal(m)
	if err != nil {
		return err
	}
	return c.write(kind, b, timeout)
}

// read reads one frame, which must begin and end within timeout.
func (c *conn) read(allowed kinds, keep bool, timeout time.Duration) (byte, []byte, error) {
	if err := c.SetReadDeadline(time.Now().Add(timeout)); err != nil {
		return 0, nil, err
	}
	return c.in.next(allowed, keep)
}
