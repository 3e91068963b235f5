package listeners

import (
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/base/secure"
)

const (
	// handshakeTimeout bounds the TLS handshake of a gateway's connection.
	handshakeTimeout = 10 * time.Second
	// acceptPause follows a failure to accept, such as a lack of descriptors.
	acceptPause = 50 * time.Millisecond
)

// Acceptor runs the listeners of a gateway that reads its connections itself. Each connection has a goroutine.
type Acceptor struct {
	process   *process.Process
	listeners []net.Listener
	serve     func(net.Conn)
	running   sync.WaitGroup

	mu struct {
		sync.Mutex
		closed bool
		conns  map[net.Conn]struct{} // their Bounded limits them
	}
}

// OpenAcceptor calls serve for each connection of the listeners, after its TLS handshake. They come from [Bounded.Beside].
func OpenAcceptor(pr *process.Process, serve func(net.Conn), listeners ...net.Listener) *Acceptor {
	a := &Acceptor{process: pr, listeners: listeners, serve: serve}
	a.mu.conns = map[net.Conn]struct{}{}
	for _, l := range listeners {
		a.running.Go(func() { a.accept(l) })
	}
	return a
}

func (a *Acceptor) accept(l net.Listener) {
	for {
		c, err := l.Accept()
		a.mu.Lock()
		closed := a.mu.closed
		if err == nil && !closed {
			a.mu.conns[c] = struct{}{}
			a.running.Go(func() { a.run(c) })
		}
		a.mu.Unlock()
		switch {
		case closed && err == nil:
			_ = c.Close() // no one has used it
		case closed || errors.Is(err, net.ErrClosed):
			return
		case err != nil:
			time.Sleep(acceptPause)
		}
	}
}

func (a *Acceptor) run(c net.Conn) {
	defer func() {
		_ = c.Close() // the gateway has said all
		a.mu.Lock()
		defer a.mu.Unlock()
		delete(a.mu.conns, c)
	}()
	var err error
	defer a.process.Recovered("door", &err)
	if err = handshake(c); err == nil {
		a.serve(c)
	} else if !errors.Is(err, io.EOF) && !errors.Is(err, net.ErrClosed) {
		a.process.ClientLog.Warn("a client could not connect", "address", c.RemoteAddr().String(), "err", err)
	}
}

// handshake completes TLS, if the connection has it. It does so on another goroutine, because an idle connection would
// keep the large stack.
func handshake(c net.Conn) (err error) {
	if either := securedOf(c); either != nil {
		if err := c.SetDeadline(time.Now().Add(handshakeTimeout)); err != nil {
			return err
		}
		var shaking sync.WaitGroup
		shaking.Go(func() { _, err = either.TLS() })
		if shaking.Wait(); err != nil {
			return err
		}
	}
	return c.SetDeadline(time.Time{})
}

// securedOf returns what is below a connection that a Bounded has accepted, or nil if its listener has no TLS.
func securedOf(conn net.Conn) *secure.Conn {
	if bounded, ok := conn.(*boundedConn); ok {
		either, _ := bounded.Conn.(*secure.Conn)
		return either
	}
	return nil
}

// Close closes the listeners and the connections, and waits until serve has returned for each.
func (a *Acceptor) Close() (err error) {
	a.mu.Lock()
	again := a.mu.closed
	a.mu.closed = true
	for c := range a.mu.conns {
		_ = c.Close() // its goroutine may have closed it
	}
	a.mu.Unlock()
	for _, l := range a.listeners {
		if e := l.Close(); !again && !errors.Is(e, net.ErrClosed) {
			err = errors.Join(err, e)
		}
	}
	a.running.Wait()
	return err
}
