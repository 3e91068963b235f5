package amqp

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/cause"
	"github.com/perdure/perdure/internal/findings"
)

// Programs for RabbitMQ expect a broker to block them, and few repeat a publish after a refusal. Celery even acknowledges its task then.
//
// So one rule holds for the outbox and for transactions. A store that is full, read-only or short of memory makes a publish wait.
// A connection that holds deliveries may use the store's reserve, because its publishes may be the results that empty the store.
//
// For example, a worker publishes a result to a full store, and waits for the confirmation before it acknowledges its job. The result
// takes a part of the reserve. If the worker publishes on another connection, it stands still, and the status says so.

// mustWait reports whether a store has refused a transaction only for now.
func mustWait(err error) bool {
	return isAny(err, client.ErrStoreFull, client.ErrReadOnly, client.ErrOverloaded)
}

// errGivenUp is the outcome of a publish that could wait no longer.
func errGivenUp(refusal error) error {
	return wire.Errorf(wire.ConnectionForced, "the connection ends, and its messages were not stored: %v", refusal)
}

// beginTx returns a transaction that does not wait for room. Only the connection's own client can acknowledge its deliveries.
func (c *connection) beginTx(acknowledges bool) (_ *client.Tx, err error) {
	var through *client.Client
	if acknowledges {
		through, err = c.ownClient()
	} else {
		through, err = c.sharedClient().open(c.gateway)
	}
	if err != nil {
		return nil, err
	}
	tx := through.Tx().NoWait()
	if c.holdsDeliveries() {
		tx.UseReserve()
	}
	return tx, nil
}

// holdsDeliveries reports whether the connection has a delivery whose settlement has not taken effect.
func (c *connection) holdsDeliveries() bool { return c.held.Load() > 0 }

// storeWait is the wait of a channel for a store that refuses its oldest publish.
type storeWait struct {
	ch      *channel
	next    time.Duration // the next pause; 0 before the first one
	began   time.Time
	stalled bool // it counts in virtualHost.stalled
}

// pause waits after a refusal by the store of an endpoint. It reports false if the gateway must give up.
//
// A server that stops gives up at once, so that it still has the time to give back the messages whose settlements wait.
// Publishes with confirms hold up no settlement. They wait until the connection has ended, so their client gets no basic.nack.
func (w *storeWait) pause(endpoint string, refusal error) bool {
	c := w.ch.conn
	if c.gateway.stopping.Load() && !w.ch.confirms() {
		return false
	}
	if w.next == 0 {
		w.next, w.began = firstRetry, time.Now()
		c.vhost.waiting.Add(1)
	}
	w.stall(endpoint == c.vhost.Messages && atLimit(refusal) && time.Since(w.began) >= standstillTime)
	ctx := c.publishContext()
	for paused := time.Duration(0); paused == 0 || w.yields(paused); paused += w.next {
		select {
		case <-time.After(w.next):
		case <-ctx.Done():
			return false
		}
	}
	w.next = min(2*w.next, lastRetry)
	return true
}

// yields reports whether a long wait must pause further. Each try costs an entry in the log, so the channels of a virtual host share one rate.
func (w *storeWait) yields(paused time.Duration) bool {
	c := w.ch.conn
	share := min(time.Duration(c.vhost.waiting.Load())*retryGap, longestRetry)
	return w.next == lastRetry && paused < share && !c.gateway.stopping.Load()
}

// end follows the outcome of the publish.
func (w *storeWait) end() {
	w.stall(false)
	if w.next != 0 {
		w.ch.conn.vhost.waiting.Add(-1)
	}
	w.next = 0
}

func (w *storeWait) stall(stalled bool) {
	switch {
	case stalled && !w.stalled:
		w.ch.conn.vhost.stalled.Add(1)
	case w.stalled && !stalled:
		w.ch.conn.vhost.stalled.Add(-1)
	}
	w.stalled = stalled
}

// atLimit reports whether the byte_limit of a store has caused a refusal. Disks and memory have their own findings.
func atLimit(err error) bool {
	refusal, ok := errors.AsType[*client.Error](err)
	return ok && (refusal.Cause == cause.StoreLimit || refusal.Cause == cause.Reserve)
}

// standstills names the full virtual hosts whose publishers stay blocked at this server. All servers use the same words, so a status has them once.
func (g *gateway) standstills() (list []findings.Finding) {
	hosts := g.virtualHosts()
	for _, name := range slices.Sorted(maps.Keys(hosts)) {
		if hosts[name].stalled.Load() > 0 {
			list = append(list, findings.Finding{
				Kind: findings.WorkersStuck, Problem: true,
				Text: fmt.Sprintf("virtual host %s is full, and its publishers stay blocked", name),
				Advice: "raise its byte_limit with perdure realm apply, or remove a backlog that perdure amqp queues or perdure amqp delayed ls shows; " +
					"workers that wait for their own publishes cannot empty it",
			})
		}
	}
	return list
}
