package proxies

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/pires/go-proxyproto"

	"github.com/perdure/perdure/internal/socket"
)

const (
	// headerTimeout is how long a proxy may take to send its first bytes.
	headerTimeout = 10 * time.Second
	// crowdedTimeout replaces it when the listener has no place for a further connection.
	crowdedTimeout = 250 * time.Millisecond
	// headerBuffer has room for the longest header of version 1.
	headerBuffer = 128
)

// listener reads the PROXY header of each connection from a trusted address, on a goroutine of its own.
type listener struct {
	net.Listener
	trusted Trusted
	logger  *slog.Logger

	places  chan struct{} // one for each such goroutine
	ready   chan accepted
	closed  chan struct{}
	once    sync.Once
	running sync.WaitGroup

	mu struct {
		sync.Mutex
		reading map[net.Conn]time.Time // since when
	}
}

// accepted is a result of Accept.
type accepted struct {
	conn net.Conn
	err  error
}

// Listen returns a listener whose connections have the remote address that their PROXY header names, in version 1 or 2.
// The header is optional. The listener does not look for one on connections from other addresses, so they fail if they
// have one. It waits for most headers at a time. The caller must close it.
func (t Trusted) Listen(inner net.Listener, most int, logger *slog.Logger) net.Listener {
	if len(t) == 0 {
		return inner
	}
	l := &listener{Listener: inner, trusted: t, logger: logger, places: make(chan struct{}, most), ready: make(chan accepted), closed: make(chan struct{})}
	l.mu.reading = map[net.Conn]time.Time{}
	l.running.Go(l.run)
	return l
}

// Accept implements [net.Listener].
func (l *listener) Accept() (net.Conn, error) {
	select {
	case a := <-l.ready:
		return a.conn, a.err
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements [net.Listener]. It also closes the connections that Accept has not returned.
func (l *listener) Close() error {
	l.once.Do(func() { close(l.closed) })
	err := l.Listener.Close()
	l.hurry(0)
	l.running.Wait()
	return err
}

func (l *listener) run() {
	for {
		conn, err := l.Listener.Accept()
		if err != nil || !l.trusted.has(addressOf(conn.RemoteAddr().String())) {
			if !l.deliver(accepted{conn, err}) { // the caller of Accept pauses after an error
				return
			}
			continue
		}
		select {
		case l.places <- struct{}{}:
		default:
			l.hurry(crowdedTimeout)
			l.places <- struct{}{}
		}
		if !l.begin(conn) {
			_ = conn.Close() // no one has used it
			return
		}
		l.running.Go(func() { l.greet(conn) })
	}
}

// deliver passes a result to Accept. It returns false if the listener is closed.
func (l *listener) deliver(a accepted) bool {
	select {
	case l.ready <- a:
		return true
	case <-l.closed:
		if a.conn != nil {
			_ = a.conn.Close() // no one has used it
		}
		return false
	}
}

// begin starts the time for a header. It returns false if the listener is closed.
func (l *listener) begin(conn net.Conn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	select {
	case <-l.closed:
		return false
	default:
	}
	now := time.Now()
	l.mu.reading[conn] = now
	_ = conn.SetReadDeadline(now.Add(headerTimeout)) // the read reports a broken connection
	return true
}

// hurry shortens the time of all connections whose header is still missing.
func (l *listener) hurry(timeout time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for conn, since := range l.mu.reading {
		_ = conn.SetReadDeadline(since.Add(timeout)) // the read reports a broken connection
		if timeout == 0 {
			delete(l.mu.reading, conn) // nothing may give it more time again
		}
	}
}

// greet reads the header of a connection, and then passes it to Accept.
func (l *listener) greet(raw net.Conn) {
	defer func() { <-l.places }()
	c, err := readHeader(raw)
	l.mu.Lock()
	delete(l.mu.reading, raw)
	l.mu.Unlock()
	if err == nil {
		err = raw.SetReadDeadline(time.Time{})
	}
	if err == nil {
		l.deliver(accepted{conn: c})
		return
	}
	if !errors.Is(err, io.EOF) && !errors.As(err, new(*net.OpError)) { // health checks connect, and send nothing
		l.logger.Warn("a trusted proxy sent a broken PROXY header", "address", raw.RemoteAddr().String(), "err", err)
	}
	_ = raw.Close() // no one has used it
}

func readHeader(raw net.Conn) (*conn, error) {
	in := bufio.NewReaderSize(raw, headerBuffer)
	if err := awaitLine(in); err != nil {
		return nil, err
	}
	c := &conn{Conn: raw, remote: raw.RemoteAddr(), local: raw.LocalAddr()}
	switch header, err := proxyproto.Read(in); {
	case errors.Is(err, proxyproto.ErrNoProxyProtocol):
	case err != nil:
		return nil, err
	default:
		c.local = &arrival{c.local, c.remote}
		if caller, _, ok := header.TCPAddrs(); ok && header.Command.IsProxy() {
			c.remote = caller
		}
	}
	c.ahead, _ = in.Peek(in.Buffered()) // these bytes are there
	return c, nil
}

// awaitLine waits until in has a whole header of version 1, or begins with something else. The library refuses such a
// header if it arrives in pieces.
func awaitLine(in *bufio.Reader) error {
	for n := 1; n <= headerBuffer; n++ {
		got, err := in.Peek(n)
		if err != nil || got[n-1] == '\n' || !bytes.HasPrefix(proxyproto.SIGV1, got[:min(n, len(proxyproto.SIGV1))]) {
			return err
		}
	}
	return nil
}

// conn is a connection from a trusted address, behind its header.
type conn struct {
	net.Conn
	remote, local net.Addr
	ahead         []byte // were read with the header
}

// arrival is the local address of a connection that had a header. gRPC and net/http pass it to each call.
type arrival struct {
	net.Addr
	proxy net.Addr
}

func (c *conn) RemoteAddr() net.Addr { return c.remote }
func (c *conn) LocalAddr() net.Addr  { return c.local }

func (c *conn) Read(p []byte) (int, error) {
	if len(c.ahead) == 0 {
		return c.Conn.Read(p)
	}
	n := copy(p, c.ahead)
	c.ahead = c.ahead[n:]
	return n, nil
}

// Socket implements [socket.Wrapper].
func (c *conn) Socket() (tcp *net.TCPConn, ahead []byte) {
	if tcp, _ = c.Conn.(*net.TCPConn); tcp != nil {
		ahead, c.ahead = c.ahead, nil
	}
	return tcp, ahead
}

var _ socket.Wrapper = (*conn)(nil)
