package health

import (
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/amqp/deadletter"
)

// StuckAfter is how long a message may be due before its durable is [Stuck]. The alerts PerdureMessagesWait and
// PerdureQueueStuck have the same limit.
const StuckAfter = 15 * time.Minute

// State says why the messages of a durable or a queue wait. Later versions may add states.
type State string

// The states, in the order in which [Backlog.State] tries them.
const (
	Suspended    State = "suspended"     // its cluster is suspended, so nothing is delivered or acknowledged
	Paused       State = "paused"        // an operator has stopped its deliveries
	NoSubscriber State = "no-subscriber" // it has messages to deliver, and nobody to take them
	Stuck        State = "stuck"         // a message has been due for longer than StuckAfter, although somebody takes messages
	Active       State = "active"        // none of these
)

// Backlog has the facts by which a durable or a queue is judged.
type Backlog struct {
	Suspended   bool
	Paused      bool
	Subscribers uint64
	Ready       uint64        // due messages that nobody holds
	Age         time.Duration // how long the oldest message has been due, held or not
}

// State names the first cause that applies. The commands, the HTTP API and the console all show its result.
func (b Backlog) State() State {
	switch {
	case b.Suspended:
		return Suspended
	case b.Paused:
		return Paused
	case b.Ready > 0 && b.Subscribers == 0:
		return NoSubscriber
	case b.Age > StuckAfter:
		return Stuck
	}
	return Active
}

// BacklogOf returns the facts about a durable of a status. suspended is that of its cluster. Only a leader knows the subscribers.
func BacklogOf(d *client.DurableStatus, suspended bool) Backlog {
	b := Backlog{Suspended: suspended, Paused: d.Paused, Subscribers: d.Subscribers}
	if awaitsSubscribers(d) {
		b.Ready = d.Pending - min(d.Pending, d.Delayed+d.Unacked)
		b.Age = d.OldestDueAge
	}
	return b
}

// awaitsSubscribers reports whether the pending messages of a durable are work for programs. The values of keys are not.
func awaitsSubscribers(d *client.DurableStatus) bool {
	if _, isBuffer := deadletter.Parse(d.Name); isBuffer { // the status has a problem if its letters wait for long
		return false
	}
	return d.Type == "standard" || d.Type == "shared"
}

// Unread reports whether a durable has the state [NoSubscriber], unless its cluster is suspended.
func Unread(d *client.DurableStatus) bool { return BacklogOf(d, false).State() == NoSubscriber }

// BacklogOfInfo returns the facts about a durable that [client.Admin.Durable] or [client.Admin.Durables] has described.
func BacklogOfInfo(d *client.DurableInfo) Backlog {
	return BacklogOf(&client.DurableStatus{
		Name: d.Name, Type: d.Type, Paused: d.Paused, Subscribers: d.Subscribers, Pending: d.Pending, Unacked: d.Unacked, Delayed: d.Delayed,
		OldestDueAge: d.OldestDueAge,
	}, d.Suspended)
}
