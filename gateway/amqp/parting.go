package amqp

import (
	"context"
	"errors"
	"time"

	"github.com/perdure/perdure/gateway/amqp/internal/wire"
)

// A client publishes until it sees connection.close. Without confirms, it never learns which of its last messages a stopping server has not read.
// For example, Celery publishes the next task of a chain at this server, and acknowledges the finished one at another.
//
// So a stopping door first ends each channel: it sends the last confirms, and gives back the held messages. Then it sends connection.close,
// and reads on until the answer. It stores each publish without confirms that comes before that answer, and ignores the other methods.

// Both times count from the beginning of the stop. The rest of stopTime remains to store the messages.
const (
	partingClose = stopTime / 2     // the door sends its close, even if a channel has not ended
	partingTime  = stopTime * 2 / 3 // the door stops reading, even if the client has not answered
)

var errParted = errors.New("the client has answered the close of a stopping server")

// part begins to end the connection, because the server stops.
func (c *connection) part() {
	if !c.opened.Load() || c.ctx.Err() != nil || c.finishing.Swap(true) {
		c.fail(errStopping)
		return
	}
	lanes := c.lanes()
	for _, l := range lanes {
		l.post(command{do: l.part})
	}
	time.AfterFunc(partingTime, func() { c.fail(errStopping) })
	c.door.running.Go(func() {
		late, cancel := context.WithTimeout(context.Background(), partingClose)
		defer cancel()
		for _, l := range lanes {
			select {
			case <-l.done:
			case <-late.Done():
			}
		}
		c.out.end(because(errStopping, 0).Close(wire.ConnectionClose))
	})
}

// part ends a lane, except for its publishes without confirms.
func (l *lane) part() error {
	_ = l.end() // the close of the connection follows, and the log has each lost message
	l.mu.Lock()
	defer l.mu.Unlock()
	l.parted = !l.mu.core.Confirming() && !l.mu.core.Transacting()
	return nil
}
