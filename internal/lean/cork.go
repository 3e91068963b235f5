package lean

import (
	"context"
	"time"
)

// Cork lets several messages of one sender share a write. The zero value does nothing.
type Cork struct{ s *stream }

type streamKey struct{}

// CorkOf returns the cork of the stream that has ctx. It returns the zero value for a stream of another transport.
func CorkOf(ctx context.Context) Cork {
	s, _ := ctx.Value(streamKey{}).(*stream)
	return Cork{s}
}

// Hold lets the next small messages wait for Flush, for another write of the connection, or for 10 ms.
func (k Cork) Hold() {
	if k.s != nil {
		k.s.corked.Store(true)
	}
}

// Flush ends Hold, and writes the messages.
func (k Cork) Flush() {
	if k.s != nil && k.s.corked.Swap(false) {
		k.s.conn.push()
	}
}

// push writes what is in the buffer.
func (c *conn) push() {
	c.mu.Lock()
	defer c.release()
	c.due = true
}

// cork bounds how long the content of the buffer waits. The caller has locked c.mu.
func (c *conn) cork() {
	switch {
	case c.corked:
	case c.corkTimer == nil:
		c.corkTimer = time.AfterFunc(corkMost, c.push)
	default:
		c.corkTimer.Reset(corkMost)
	}
	c.corked = true
}

func (c *conn) uncork() {
	if c.corked {
		c.corked = false
		c.corkTimer.Stop()
	}
}
