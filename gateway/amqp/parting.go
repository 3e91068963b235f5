package amqp

import (
	"errors"
	"slices"
	"time"

	"github.com/perdure/perdure/gateway/amqp/amqpview"
	"github.com/perdure/perdure/gateway/amqp/internal/wire"
)

// A client publishes until it sees connection.close. Without confirms, it never learns which of its last messages a stopping server has not read.
// For example, Celery publishes the next task of a chain at this server, and acknowledges the finished one at another.
//
// So such a client gets connection.close first, and the door reads on until the answer. It stores each publish that comes before that answer.
// Other connections get the close last, behind their confirms and after their messages have gone back. Their unread acknowledgements are dropped
// together with their unread publishes.

// partingTime is how long the door reads on for a client that does not answer. The rest of stopTime remains to store the messages.
const partingTime = stopTime / 2

var errParted = errors.New("the client has answered the close of a stopping server")

// part begins to end the connection, because the server stops.
func (c *connection) part() {
	if !c.opened.Load() || c.ctx.Err() != nil || c.finishing.Load() || slices.ContainsFunc(c.lanes(), (*lane).needsCloseLast) {
		c.fail(errStopping)
		return
	}
	c.out.end(because(errStopping, 0).Close(wire.ConnectionClose))
	time.AfterFunc(partingTime, func() { c.fail(errStopping) })
}

// needsCloseLast reports whether the channel has confirms, transactions, consumers or unsettled messages.
func (l *lane) needsCloseLast() bool {
	ch, open := l.sight(amqpview.Origin{})
	return open && (ch.Mode != "" || ch.Consumers > 0 || ch.Unacked > 0)
}
