package amqp

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/wire"
)

// A read-only store creates no queue. But many programs create a temporary queue with each connection, and do not expect a refusal.
// For example, a Celery worker declares its control queue, gets 406, and never works again.
//
// So a method that creates a temporary queue waits for the end of the window, or of its channel.

// createsTemporaryQueue reports whether a method asks for a queue that ends with its connection, with its consumers, or when it is idle.
func createsTemporaryQueue(m *wire.Method) bool {
	if m.ID == wire.QueueDeclare {
		return m.Exclusive || m.AutoDelete || m.Args.Get("x-expires").Kind != 0
	}
	return m.ID == wire.BasicConsume && m.Queue == replyTo
}

// retryWhileReadOnly carries out a method. It repeats one that creates a temporary queue while the store is read-only.
func (ch *channel) retryWhileReadOnly(m *wire.Method, do func(*channel, *wire.Method) (*wire.Method, error)) (*wire.Method, error) {
	for {
		answer, err := do(ch, m)
		if !errors.Is(err, client.ErrReadOnly) || !createsTemporaryQueue(m) {
			return answer, err
		}
		ch.conn.publishes.Store(true) // so the client gets connection.blocked
		select {
		case <-time.After(lastRetry):
		case <-ch.conn.ctx.Done():
		}
		if ch.conn.closedByServer() { // a refusal would close only the channel, and the program would not try again
			return nil, cmp.Or[error](ch.conn.gateway.unfit(ch.conn.vhost), errStopping)
		}
		if ch.mustEnd() {
			return nil, err
		}
	}
}

// mustEnd reports whether the end of the channel waits behind the present method.
func (ch *channel) mustEnd() bool {
	return ch.conn.ctx.Err() != nil || ch.conn.finishing.Load() || !slices.Contains(ch.conn.allChannels(), ch) || ch.overdue()
}
