package lean

import (
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/internal/socket"
)

var errBacklog = errors.New("the peer does not read")

// Socket is the lowest layer of a connection, below TLS. It is an ordinary connection until the transport takes it.
// From then on, Write never blocks: bytes that the system does not take at once wait in a backlog. All bytes do
// that if the connection is not a socket of this system.
type Socket struct {
	*socket.Conn
	taken atomic.Bool

	mu struct {
		sync.Mutex // never held while a write waits
		backlog    buffer
		writes     int // in backlog
		draining   bool
	}
}

// NewSocket returns a Socket that takes the place of c.
func NewSocket(c net.Conn) *Socket { return &Socket{Conn: socket.New(c)} }

// Write implements [net.Conn].
func (s *Socket) Write(p []byte) (int, error) {
	if !s.taken.Load() {
		return s.Conn.Write(p)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	rest := p
	if s.Direct() && s.mu.writes == 0 && !s.mu.draining {
		rest = p[s.TryWrite(p):]
	}
	if len(rest) > 0 {
		if s.mu.writes == mostBacklog {
			return 0, errBacklog
		}
		s.mu.writes++
		s.mu.backlog.add(rest)
	}
	return len(p), nil
}

// behind reports whether there is a backlog.
func (s *Socket) behind() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.writes > 0
}

// drain writes the backlog. Unless patience is 0, it fails if the peer takes nothing for that long.
func (s *Socket) drain(patience time.Duration) error {
	for {
		s.mu.Lock()
		next := s.mu.backlog.take()
		s.mu.writes, s.mu.draining = 0, len(next.b) > 0
		s.mu.Unlock()
		if len(next.b) == 0 {
			return nil
		}
		for rest := next.b; len(rest) > 0; {
			if patience > 0 {
				_ = s.SetWriteDeadline(time.Now().Add(patience)) // Write reports a closed connection
			}
			n, err := s.Conn.Write(rest)
			if n == 0 && err != nil {
				return err
			}
			rest = rest[n:]
		}
		next.free()
	}
}
