package peer

import (
	"bufio"
	"context"
	"net"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/perdure/perdure/internal/socket"
)

// identity is what a server says about itself in the handshake.
type identity struct {
	server      uint64
	name        string
	realm       [16]byte
	incarnation uint64

	foreign bool // it is known to be of another realm
}

// conn is one connection. One goroutine reads and one writes.
type conn struct {
	net.Conn
	socket *socket.Conn
	in     frameReader
	remote identity  // set by the handshake
	speaks uint32    // the version of the protocol, set by the handshake
	group  uint64    // of the last append that was received
	mixed  time.Time // when the group of the received appends last changed
	ties   []func() bool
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

// quickWriter returns nil if bytes must not go straight to a socket, as with TLS.
func (c *conn) quickWriter() quickWriter {
	if !c.socket.Direct() {
		return nil
	}
	return c.socket.TryWrite
}

// soleAfter is how long a connection must have carried appends of only one group before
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
