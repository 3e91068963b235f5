package amqp

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/perdure/perdure/internal/amqp/wire"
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

// part begins to end the connection, because the server stops or cannot serve its virtual host.
func (c *connection) part(why error) {
	if c.parting.Swap(true) {
		return
	}
	if !c.opened.Load() || c.ctx.Err() != nil || c.finishing.Swap(true) {
		c.fail(why)
		return
	}
	lanes := c.lanes()
	for _, l := range lanes {
		l.post(command{do: l.part})
	}
	time.AfterFunc(partingTime, func() { c.fail(why) })
	c.door.running.Go(func() {
		late, cancel := context.WithTimeout(context.Background(), partingClose)
		defer cancel()
		for _, l := range lanes {
			select {
			case <-l.done:
			case <-late.Done():
			}
		}
		c.out.end(because(why, 0).Close(wire.ConnectionClose))
		if late.Err() != nil && !c.door.stopping.Load() {
			c.withdraw(why)
		}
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

// withdraw gives up what a connection still asks of a cluster that is out of reach. Its client continues at another server.
// When the cluster returns, a late purge would delete newer messages, and a subscription would hold messages back.
func (c *connection) withdraw(why error) {
	c.unwant(why)
	c.clients.dismiss()
}

// sentAway reports whether the server ends the connection for a reason of its own. Its deliveries have then not failed.
func (c *connection) sentAway() bool { return c.door.stopping.Load() || c.parting.Load() }

// unfit returns why the server cannot serve a virtual host, or nil. The stores of a virtual host share one cluster.
func (d *door) unfit(v *virtualHost) error {
	if err := d.host.Unfit(v.Messages); err != nil {
		return wire.Errorf(wire.ConnectionForced, "%v", err)
	}
	return nil
}

// checkFitness sends the client to another server if this one cannot serve it.
func (c *connection) checkFitness() {
	if !c.opened.Load() {
		return
	}
	switch err := c.door.unfit(c.vhost); {
	case err == nil:
	case c.ctx.Err() != nil: // its client may have left by itself
		c.withdraw(err)
	default:
		c.part(err)
	}
}

// giveUpLater calls giveUp when the publishes of a connection that has ended have waited for orphanTime. The time begins
// again while the server is unfit: a client without confirms cannot repeat its publishes, and no new client adds any.
func (c *connection) giveUpLater(giveUp func()) {
	unfit := func() bool { return c.vhost.ctx.Err() == nil && c.door.unfit(c.vhost) != nil }
	wasUnfit := unfit()
	time.AfterFunc(orphanTime, func() {
		if (wasUnfit || unfit()) && slices.ContainsFunc(c.lanes(), (*lane).neverRepeats) {
			c.giveUpLater(giveUp)
		} else {
			giveUp()
		}
	})
}

// neverRepeats reports whether the client cannot know which publishes of the channel it must repeat.
func (l *lane) neverRepeats() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.mu.core.Confirming() && !l.mu.core.Transacting()
}
