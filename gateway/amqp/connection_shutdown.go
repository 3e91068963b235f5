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
// So a stopping gateway first ends each channel: it sends the last confirms, and gives back the held messages. Then it sends connection.close,
// and reads on until the answer. It stores each publish without confirms that comes before that answer, and ignores the other methods.

// Both times count from the beginning of the stop. The rest of stopTime remains to store the messages.
const (
	shutdownCloseAfter = stopTime / 2     // the gateway sends its close, even if a channel has not ended
	shutdownReadTime   = stopTime * 2 / 3 // the gateway stops reading, even if the client has not answered
)

var errShutdownAnswered = errors.New("the client has answered the close of a stopping server")

// beginShutdown begins to end the connection, because the server stops or cannot serve its virtual host.
func (c *connection) beginShutdown(why error) {
	if c.shuttingDown.Swap(true) {
		return
	}
	if !c.opened.Load() || c.ctx.Err() != nil || c.finishing.Swap(true) {
		c.fail(why)
		return
	}
	channels := c.allChannels()
	for _, ch := range channels {
		ch.submit(command{do: ch.beginShutdown})
	}
	time.AfterFunc(shutdownReadTime, func() { c.fail(why) })
	c.gateway.running.Go(func() {
		late, cancel := context.WithTimeout(context.Background(), shutdownCloseAfter)
		defer cancel()
		for _, ch := range channels {
			select {
			case <-ch.done:
			case <-late.Done():
			}
		}
		c.out.end(amqpError(why, 0).Close(wire.ConnectionClose))
		if late.Err() != nil && !c.gateway.stopping.Load() {
			c.cancelPending(why)
		}
	})
}

// beginShutdown ends a channel, except for its publishes without confirms.
func (ch *channel) beginShutdown() error {
	_ = ch.end() // the close of the connection follows, and the log has each lost message
	ch.mu.Lock()
	defer ch.mu.Unlock()
	ch.draining = !ch.mu.state.Confirming() && !ch.mu.state.Transacting()
	return nil
}

// cancelPending gives up what a connection still asks of a cluster that is out of reach. Its client continues at another server.
// When the cluster returns, a late purge would delete newer messages, and a subscription would hold messages back.
func (c *connection) cancelPending(why error) {
	c.cancelMethods(why)
	c.clients.abort()
}

// closedByServer reports whether the server ends the connection for a reason of its own. Its deliveries have then not failed.
func (c *connection) closedByServer() bool { return c.gateway.stopping.Load() || c.shuttingDown.Load() }

// unfit returns why the server cannot serve a virtual host, or nil. The stores of a virtual host share one cluster.
func (g *gateway) unfit(v *virtualHost) error {
	if err := g.server.Unfit(v.Messages); err != nil {
		return wire.Errorf(wire.ConnectionForced, "%v", err)
	}
	return nil
}

// checkFitness sends the client to another server if this one cannot serve it.
func (c *connection) checkFitness() {
	if !c.opened.Load() {
		return
	}
	switch err := c.gateway.unfit(c.vhost); {
	case err == nil:
	case c.ctx.Err() != nil: // its client may have left by itself
		c.cancelPending(err)
	default:
		c.beginShutdown(err)
	}
}

// giveUpLater calls giveUp when the publishes of a connection that has ended have made no progress for orphanTime. The time begins
// again while the server is unfit: a client without confirms cannot repeat its publishes, and no new client adds any.
func (c *connection) giveUpLater(after time.Duration, giveUp func()) {
	unfit := func() bool { return c.vhost.ctx.Err() == nil && c.gateway.unfit(c.vhost) != nil }
	wasUnfit := unfit()
	time.AfterFunc(after, func() {
		left := time.Duration(c.progressed.Load()) + orphanTime - time.Since(c.since)
		switch {
		case (wasUnfit || unfit()) && slices.ContainsFunc(c.allChannels(), (*channel).neverRepeats):
			c.giveUpLater(orphanTime, giveUp)
		case left > 0:
			c.giveUpLater(left, giveUp)
		default:
			giveUp()
		}
	})
}

// noteProgress tells giveUpLater of publishes that have their outcome.
func (c *connection) noteProgress(run []*publish) {
	if c.ctx.Err() != nil && slices.ContainsFunc(run, func(p *publish) bool { return p.err == nil }) {
		c.progressed.Store(int64(time.Since(c.since)))
	}
}

// neverRepeats reports whether the client cannot know which publishes of the channel it must repeat.
func (ch *channel) neverRepeats() bool {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	return !ch.mu.state.Confirming() && !ch.mu.state.Transacting()
}
