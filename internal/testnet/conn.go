package testnet

import (
	"bytes"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"
)

// Buffer is how many bytes a connection holds in each direction, about as many as two sockets do.
// A writer waits while the other end has not read that many.
const Buffer = 1 << 20

// segmentBytes is how many bytes arrive at once. On a slow link, a large write arrives little by little.
const segmentBytes = 64 << 10

type segment struct {
	data    []byte
	arrives time.Time
}

// conn is one end of a connection. The lock of the network guards it.
type conn struct {
	network *Network
	at      netip.AddrPort
	peer    *conn
	out     *link // carries what this end writes
	dialed  *link // from the host that has dialed

	wake    sync.Cond // of the readers and writers at this end
	inbox   []segment
	unread  int
	writing bool      // a Write is under way, and others wait for it
	closed  bool      // by this end
	hungUp  time.Time // when this end learns that the other has closed
	reset   bool

	arrival, readLimit, writeLimit alarm
}

// alarm wakes the goroutines of a connection at a time.
type alarm struct {
	at    time.Time
	timer *time.Timer
}

func (a *alarm) due() bool { return !a.at.IsZero() && !time.Now().Before(a.at) }

// set moves an alarm. The zero time stops it.
func (c *conn) set(a *alarm, at time.Time) {
	a.at = at
	switch {
	case at.IsZero() && a.timer == nil:
	case at.IsZero():
		a.timer.Stop()
	case a.timer != nil:
		a.timer.Reset(time.Until(at))
	default:
		a.timer = time.AfterFunc(time.Until(at), func() {
			c.network.mu.Lock()
			defer c.network.mu.Unlock()
			c.wake.Broadcast()
		})
	}
}

func (n *Network) newConn(at netip.AddrPort, out, dialed *link) *conn {
	c := &conn{network: n, at: at, out: out, dialed: dialed}
	c.wake.L = &n.mu
	n.mu.conns[c] = struct{}{}
	return c
}

func (c *conn) LocalAddr() net.Addr  { return net.TCPAddrFromAddrPort(c.at) }
func (c *conn) RemoteAddr() net.Addr { return c.peer.LocalAddr() }

func (c *conn) failure(op string, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
}

// broken returns why this end can no longer read or write, or nil.
func (c *conn) broken(op string, limit *alarm) error {
	switch {
	case c.closed:
		return c.failure(op, net.ErrClosed)
	case limit.due():
		return c.failure(op, os.ErrDeadlineExceeded)
	case c.reset:
		return c.failure(op, os.NewSyscallError(op, syscall.ECONNRESET))
	}
	return nil
}

// arrived reports whether something that is due at a time has reached this end. If it is on its way, an alarm awaits it.
func (c *conn) arrived(at time.Time) bool {
	now := time.Now()
	if !now.Before(at) {
		return !c.peer.out.Silent
	}
	if !c.arrival.at.After(now) || at.Before(c.arrival.at) {
		c.set(&c.arrival, at)
	}
	return false
}

func (c *conn) Read(p []byte) (n int, err error) {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	for ; ; c.wake.Wait() {
		if err := c.broken("read", &c.readLimit); err != nil {
			return 0, err
		}
		for n < len(p) && len(c.inbox) > 0 && c.arrived(c.inbox[0].arrives) {
			first := &c.inbox[0]
			k := copy(p[n:], first.data)
			n += k
			if first.data = first.data[k:]; len(first.data) == 0 {
				first.data, c.inbox = nil, c.inbox[1:]
			}
		}
		if n > 0 || len(p) == 0 {
			c.unread -= n
			if c.peer.writing {
				c.peer.wake.Broadcast()
			}
			return n, nil
		}
		if len(c.inbox) == 0 && c.peer.closed && c.arrived(c.hungUp) {
			return 0, io.EOF
		}
	}
}

func (c *conn) Write(p []byte) (n int, err error) {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	for c.writing {
		c.wake.Wait()
	}
	for {
		if err := c.broken("write", &c.writeLimit); err != nil {
			return n, err
		}
		to := c.peer
		if to.closed && c.arrived(c.hungUp) {
			return n, c.failure("write", os.NewSyscallError("write", syscall.EPIPE))
		}
		for n < len(p) && to.unread < Buffer {
			k := min(len(p)-n, Buffer-to.unread, segmentBytes)
			to.inbox = append(to.inbox, segment{bytes.Clone(p[n : n+k]), c.out.carry(k)})
			to.unread += k
			n += k
			if to.arrived(to.inbox[0].arrives) { // otherwise an alarm wakes the reader
				to.wake.Broadcast()
			}
		}
		if n == len(p) {
			return n, nil
		}
		if !c.writing {
			c.writing = true
			defer func() { c.writing = false; c.wake.Broadcast() }()
		}
		c.wake.Wait()
	}
}

func (c *conn) Close() error {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	if c.closed {
		return c.failure("close", net.ErrClosed)
	}
	c.close()
	return nil
}

func (c *conn) close() {
	c.closed, c.inbox, c.peer.hungUp = true, nil, c.out.carry(0)
	delete(c.network.mu.conns, c)
	for _, a := range []*alarm{&c.arrival, &c.readLimit, &c.writeLimit} {
		c.set(a, time.Time{})
	}
	c.wake.Broadcast()
	c.peer.wake.Broadcast()
}

func (c *conn) SetDeadline(t time.Time) error      { return c.limit(t, &c.readLimit, &c.writeLimit) }
func (c *conn) SetReadDeadline(t time.Time) error  { return c.limit(t, &c.readLimit) }
func (c *conn) SetWriteDeadline(t time.Time) error { return c.limit(t, &c.writeLimit) }

func (c *conn) limit(t time.Time, limits ...*alarm) error {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	if c.closed {
		return c.failure("set", net.ErrClosed)
	}
	for _, a := range limits {
		c.set(a, t)
	}
	return nil
}
