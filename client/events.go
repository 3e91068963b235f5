package client

import (
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/perdure/perdure/message"
)

// Event is a change that a program may want to know of although no call of its own has
// failed. See [OnEvent].
type Event struct {
	Name   string // what happened, one of the constants Event...
	Reason string // a constant Reason..., or "" if the name says it all
	Time   time.Time

	// The parts of the realm that the event is about, as far as they are known.
	Endpoint string
	Store    string
	Cluster  string
	Durable  string
	Lock     string
	Server   string // the leader

	Lost    int    // for EventDataLoss and EventSendLoss: how many messages may be lost
	Message string // the event as a sentence
	Missed  int    // earlier events that were dropped, because the function was too slow

	// For ReasonFormedAgain: the lost messages are those of the publisher whose receipts have ids from
	// FirstLost to LastLost. Both are 0 if Lost counts transactions and changes of maps.
	FirstLost, LastLost message.ID
}

// The names of events. Clusters and stores count as available, not suspended and
// read-write until an event says otherwise.
const (
	// EventUnavailable means that no leader of the store's cluster has answered for a second.
	EventUnavailable = "RESOURCE_UNAVAILABLE"
	// EventAvailable ends EventUnavailable. With ReasonAvailableAfterDataLoss it may also
	// come alone.
	EventAvailable = "RESOURCE_AVAILABLE"
	// EventLeaderChanged means that another server leads the cluster.
	EventLeaderChanged = "LEADER_CHANGED"
	// EventForceClose means that a subscription ended, because another subscriber has taken
	// its standard durable over.
	EventForceClose = "SUBSCRIBER_FORCE_CLOSE"
	// EventLockLost means that the client no longer holds a lock.
	EventLockLost = "LOCK_LOST"
	// EventDataLoss means that messages are or may be lost although no Future has an error.
	EventDataLoss = "DATALOSS"
	// EventSendLoss means that a publisher has given up messages. Their Futures have the
	// errors, which say whether a message may still be stored.
	EventSendLoss = "NONINLINE_SEND_LOSS"
	// EventSuspended and EventResumed mean that an operator did that with the cluster.
	EventSuspended = "CLUSTER_SUSPENDED"
	EventResumed   = "CLUSTER_RESUMED"
	// EventReadOnly means that the store accepts no messages, and EventReadWrite that it
	// does again.
	EventReadOnly  = "STORE_READ_ONLY"
	EventReadWrite = "STORE_READ_WRITE"
)

// The reasons of events.
const (
	// ReasonUnavailable is that of EventUnavailable.
	ReasonUnavailable = "PERSISTENCE_STORE_UNAVAILABLE"
	// ReasonAvailable is that of EventAvailable.
	ReasonAvailable = "PERSISTENCE_STORE_AVAILABLE"
	// ReasonAvailableAfterDataLoss means that the cluster was formed again, because a majority
	// of its services had lost their data. Confirmed messages may be lost.
	ReasonAvailableAfterDataLoss = "PERSISTENCE_STORE_AVAILABLE_AFTER_CLUSTER_DATALOSS"
	// ReasonCollision is that of EventForceClose.
	ReasonCollision = "DURABLE_SUBSCRIBER_COLLISION"
	// ReasonLockStolen and ReasonLockDisconnected are those of EventLockLost.
	ReasonLockStolen       = "LOCK_STOLEN"
	ReasonLockDisconnected = "LOCK_LOST_ON_DISCONNECT"
	// ReasonDiscard is a reason of EventDataLoss: the server dropped the messages, for example
	// because the store is full.
	ReasonDiscard = "SENDER_DISCARD"
	// ReasonReconnect is a reason of EventDataLoss: the connection was lost before the server
	// had reported the messages as stored.
	ReasonReconnect = "RECONNECT_LOSS"
	// ReasonFormedAgain is a reason of EventDataLoss: the cluster was formed again without messages
	// that it had confirmed to a publisher of this client. Subscribers may have received them before.
	ReasonFormedAgain = "CLUSTER_FORMED_AGAIN"
	// ReasonDurableGone is a reason of EventDataLoss: a subscription has reconnected, and its durable had expired or was lost.
	// It continues with a new one. Lost is 0, because nobody knows the number.
	ReasonDurableGone = "DURABLE_GONE"
)

// maxEvents bounds the events that wait for the program's function. When it is reached, the
// oldest one is dropped, because the newest ones tell the present state.
const maxEvents = 256

// OnEvent makes the client report events about the endpoints that its publishers and
// subscriptions use. It calls the function for one event after the other, in order. The
// function may take its time and may call the client. Meanwhile up to 256 events wait;
// then the oldest ones are dropped, and Missed of the next event counts them.
//
// The client asks the leaders about once a second for their state. Servers of earlier
// versions tell only who leads.
func OnEvent(f func(Event)) Option {
	return clientOption(func(c *clientConfig) { c.onEvent = f })
}

// events passes events to the program's function. A nil *events ignores them. Its lock may
// be taken while any other is held.
type events struct {
	f    func(Event)
	wake wakeUp
	done chan struct{} // closed when f will not be called any more

	mu struct {
		sync.Mutex
		queue []Event
		ended bool
	}
}

func newEvents(f func(Event)) *events {
	e := &events{f: f, wake: newWakeUp(), done: make(chan struct{})}
	go e.run()
	return e
}

// add queues an event. It never blocks.
func (e *events) add(event Event) {
	if e == nil {
		return
	}
	event.Time = time.Now()
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.mu.ended {
		return
	}
	q := e.mu.queue
	if n := len(q); n > 0 && event.Lost > 0 && event.continues(&q[n-1]) {
		q[n-1].Lost += event.Lost
		return
	}
	if len(q) == maxEvents {
		missed := q[0].Missed + 1
		q = q[1:]
		q[0].Missed += missed
	}
	e.mu.queue = append(q, event)
	e.wake.nudge()
}

// continues reports whether an event is about more of the same losses.
func (e *Event) continues(last *Event) bool {
	return e.Name == last.Name && e.Reason == last.Reason && e.Endpoint == last.Endpoint && e.Message == last.Message
}

// run calls the function until end was called and no event waits.
func (e *events) run() {
	defer close(e.done)
	for range e.wake {
		for {
			e.mu.Lock()
			if len(e.mu.queue) == 0 {
				ended := e.mu.ended
				e.mu.Unlock()
				if ended {
					return
				}
				break
			}
			next := e.mu.queue[0]
			e.mu.queue = e.mu.queue[1:]
			e.mu.Unlock()
			e.f(next)
		}
	}
}

// end accepts no more events, and gives the function closeGrace to handle those that wait.
// It does not wait for longer, because the function may be the one that closes the client.
func (e *events) end() {
	if e == nil {
		return
	}
	e.mu.Lock()
	e.mu.ended = true
	e.mu.Unlock()
	e.wake.nudge()
	awaitGrace(e.done)
}

// taken reports the end of a subscription if another subscriber has taken its durable.
func (e *events) taken(s *Subscription) {
	if e == nil {
		return
	}
	o := s.opened()
	e.add(Event{
		Name: EventForceClose, Reason: ReasonCollision, Endpoint: s.endpoint, Store: o.GetStore(), Durable: o.GetDurable(),
		Message: fmt.Sprintf("another subscriber has taken over durable %q of store %q", o.GetDurable(), o.GetStore()),
	})
}

// dropped reports messages that a server did not store and does not confirm. The
// publisher's lock is held.
func (e *events) dropped(p *Publisher, messages int, reason string, why error) {
	if e == nil || messages == 0 {
		return
	}
	e.add(Event{
		Name: EventDataLoss, Reason: reason, Endpoint: p.endpoint, Store: p.mu.receipt.Store, Lost: messages,
		Message: sentence(why, "messages to %q may be lost", p.endpoint),
	})
}

// sentence returns what has happened, and why, in one line.
func sentence(why error, format string, args ...any) string {
	reason := strings.NewReplacer("client: ", "", "\n", "; ").Replace(why.Error())
	return fmt.Sprintf(format, args...) + ": " + reason
}

// gaveUp reports messages that a publisher has given up. The publisher's lock is held.
func (e *events) gaveUp(p *Publisher, messages int, why error) {
	if e == nil || messages == 0 {
		return
	}
	e.add(Event{
		Name: EventSendLoss, Endpoint: p.endpoint, Store: p.mu.receipt.Store, Lost: messages,
		Message: sentence(why, "the publisher to %q gave up messages", p.endpoint),
	})
}
