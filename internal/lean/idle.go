package lean

import "context"

// Idler lets the receiver of a stream wait without a goroutine. The zero value stands for a stream of another transport.
type Idler struct{ s *stream }

// IdlerOf returns the idler of the stream that has ctx.
func IdlerOf(ctx context.Context) Idler { return Idler(CorkOf(ctx)) }

// Direct returns a comparable value that stands for the connection of a client's stream. It returns nil unless the peer is known
// to be a [Server]. A proxy may end a stream that is silent, and may give the streams of one connection different ways.
func (i Idler) Direct() any {
	if i.s == nil {
		return nil
	}
	c := i.s.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.direct {
		return nil
	}
	return c
}

// Sleep reports whether the receiver may give up its goroutine, between two messages. If so, the stream frees its buffer, and
// calls wake once, when data arrives or the stream ends. wake runs with the lock of the connection, so it only starts a goroutine.
func (i Idler) Sleep(wake func()) bool {
	s := i.s
	if s == nil {
		return false
	}
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	if s.in.size > 0 || s.ended != nil {
		return false
	}
	s.in.drop()
	clear(s.in.parts[:])
	s.sleeper = wake
	return true
}

// announce wakes the receiver. The caller has locked conn.mu.
func (s *stream) announce() {
	s.arrived.Broadcast()
	if wake := s.sleeper; wake != nil {
		s.sleeper = nil
		wake()
	}
}
