package amqp

import (
	"errors"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/amqp/internal/wire"
)

// A read-only store creates no queue. But many programs create a temporary queue with each connection, and do not expect a refusal.
// For example, a Celery worker declares its control queue, gets 406, and never works again.
//
// So a method that creates a temporary queue waits for the end of the window, or of its connection.

// createsTemporaryQueue reports whether a method asks for a queue that ends with its connection, with its consumers, or when it is idle.
func createsTemporaryQueue(m *wire.Method) bool {
	if m.ID == wire.QueueDeclare {
		return m.Exclusive || m.AutoDelete || m.Args.Get("x-expires").Kind != 0
	}
	return m.ID == wire.BasicConsume && m.Queue == replyTo
}

// outwaitWindow carries out a method. It repeats one that creates a temporary queue while the store is read-only.
func (l *lane) outwaitWindow(m *wire.Method, do func(*lane, *wire.Method) (*wire.Method, error)) (*wire.Method, error) {
	for {
		answer, err := do(l, m)
		if !errors.Is(err, client.ErrReadOnly) || !createsTemporaryQueue(m) {
			return answer, err
		}
		select {
		case <-time.After(lastRetry):
		case <-l.c.ctx.Done():
		}
		if l.c.ctx.Err() != nil || l.c.finishing.Load() {
			return nil, l.part() // the end of the connection is the answer
		}
	}
}
