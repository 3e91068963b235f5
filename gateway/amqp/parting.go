package amqp

import (
	"errors"
	"time"

	"github.com/perdure/perdure/gateway/amqp/internal/wire"
)

// A client publishes until it sees connection.close. Without confirms, it never learns which of its last messages a stopping server has not read.
// For example, Celery publishes the next task of a chain at this server, and acknowledges the finished one at another.
//
// So such a client gets connection.close first, and the door reads on until the answer. It stores each publish that comes before that answer.
// That includes a connection that consumes on other channels. Other connections get the close last,
// behind their confirms and after their messages have gone back. Their unread acknowledgements are dropped together with their unread publishes.

// partingTime is how long the door reads on for a client that does not answer. The rest of stopTime remains to store the messages.
const partingTime = stopTime / 2

var errParted = errors.New("the client has answered the close of a stopping server")

// part begins to end the connection, because the server stops.
func (c *connection) part() {
	if !c.opened.Load() || c.ctx.Err() != nil || c.finishing.Load() || c.needsCloseLast() {
		c.fail(errStopping)
		return
	}
	c.out.end(because(errStopping, 0).Close(wire.ConnectionClose))
	time.AfterFunc(partingTime, func() { c.fail(errStopping) })
}

// needsCloseLast reports whether the connection has confirms or transactions, or consumes and has no channel that only publishes.
func (c *connection) needsCloseLast() bool {
	var answers, consumes, publishes bool
	for _, l := range c.lanes() {
		l.mu.Lock()
		if !l.mu.ended {
			works := len(l.mu.consumers)+l.mu.core.Unsettled()+l.mu.outbox.settlements() > 0
			answers = answers || l.mu.core.Confirming() || l.mu.core.Transacting()
			consumes = consumes || works
			publishes = publishes || !works && l.mu.outbox.used()
		}
		l.mu.Unlock()
	}
	return answers || consumes && !publishes
}
