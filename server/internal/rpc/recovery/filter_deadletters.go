package recovery

import (
	"cmp"

	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// A promotion can lose dead letters in flight, in the dead-letter store or in dead-letter buffers. A full queue that drops its head
// discards a recovered one.
//
// So such a message needs capacity in the queue that its buffer waits for, or else in each discarding queue that it may reach.
// For example, a buffer has lost 3 dead letters for parked, which has room for 1. The buffer gets 1.
// That capacity stays reserved until the gateway has moved the message.

// pendingDeadLetters is a snapshot of the dead letters of a virtual host that have not reached their queues.
type pendingDeadLetters struct {
	messages   string // the store
	discarding []store.Durable
	byID       map[string]store.Durable // the queues
	byName     queueIndex

	waiting    map[string]amount            // in buffers, by the id of the queue that they wait for
	unrouted   amount                       // recovered, and without such a queue. The gateway may find a route to any
	unbuffered amount                       // still in their queues, or recovered or due in the dead-letter store
	limits     map[string][]downstreamLimit // by buffer, or by the durable that has dead-lettered the message
}

// readPendingDeadLetters reads both stores of a virtual host, which are in one group.
func readPendingDeadLetters(svc *service.Service, messages, letters string) *pendingDeadLetters {
	h := &pendingDeadLetters{messages: messages, byID: map[string]store.Durable{}, waiting: map[string]amount{}, limits: map[string][]downstreamLimit{}}
	st, ok := svc.StoreByName(messages)
	if !ok {
		return h
	}
	h.discarding, h.byName = st.Discarding(), indexQueues(svc, st)
	buffers := map[deadletter.Buffer]store.Durable{}
	svc.Durables(st.ID(), func(d store.Durable) bool {
		if x, ok := deadletter.Parse(d.Name()); ok {
			buffers[x] = d
		} else if id := queuename.IDOf(d.Name()); id != "" {
			h.byID[id] = d
		}
		return true
	})
	for x, d := range buffers {
		if id := h.targetOf(x); id != "" {
			h.waiting[id] = h.waiting[id].plus(asDeadLetters(d, d.Pending().Len()))
		} else {
			h.unrouted = h.unrouted.plus(asDeadLetters(d, d.Recovered()))
		}
	}
	if deadLetters, ok := svc.StoreByName(letters); ok {
		if d, ok := svc.DurableByName(deadLetters.ID(), realm.LettersDurable); ok {
			all := d.Pending().Len()
			h.unbuffered = asDeadLetters(d, min(all, all-d.Backlog().Delayed+d.Recovered())).plus(deadLettersBoundFor(svc, deadLetters.ID()))
		}
	}
	return h
}

// targetOf returns the id of the present queue that a buffer waits for, or "".
func (h *pendingDeadLetters) targetOf(x deadletter.Buffer) string {
	if _, exists := h.byID[x.ToID]; exists || x.ToID == "" {
		return x.ToID
	}
	return queuename.IDOf(h.byName.durableOf(x.To))
}

func (h *pendingDeadLetters) inFlightTo(d store.Durable) amount {
	return h.bufferedFor(d).plus(h.unbuffered)
}

func (h *pendingDeadLetters) bufferedFor(d store.Durable) amount {
	return h.waiting[queuename.IDOf(d.Name())].plus(h.unrouted)
}

// checkDeadLetter checks the queues that a lost dead letter may reach. x is its buffer, or zero for a message in the dead-letter store.
func (t *targetFilter) checkDeadLetter(c candidate, p targetDecision, x deadletter.Buffer) targetDecision {
	h, key, from := t.deadLetters(), c.downstream.DeadLetteredFrom, c.downstream.DeadLetteredFrom
	name := queueOf(from)
	if x.ID != "" {
		name, key, from = p.oldName, p.oldName, queuename.Durable(x.From, x.FromID)
	}
	label, id := deadLetterLabel(from, true), h.targetOf(x)
	if id != "" {
		label = targetLabel(h.byID[id].Name(), true)
	}
	limits, found := h.limits[key]
	if !found {
		named, known := c.deadLetterRoutes[p.oldName]
		for _, to := range h.discarding {
			queue, toID := queuename.Split(to.Name())
			reached := toID == id
			if id == "" {
				reached = !known || containsQueue(named, to) || deadletter.Buffer{To: x.To}.Names(queue) // a buffer has only the start of a long name
			}
			if reached {
				name := qualifiedLabel(targetLabel(to.Name(), true), h.messages)
				limits = append(limits, downstreamLimit{Label: name, Free: freeIn(to.Room()), InFlight: h.inFlightTo(to)})
			}
		}
		h.limits[key] = limits
	}
	if len(limits) == 0 { // it can wait in a buffer
		return p
	}
	return t.checkDownstream(p, label, cmp.Or(name, p.oldName), limits, c.downstream.Bytes+deadLetterOverhead)
}

// queueOfDeadLetter returns the queue under whose name the report counts a lost dead letter in a durable, or "".
func (t *targetFilter) queueOfDeadLetter(c candidate, durable string) (queue string) {
	switch x, inBuffer := deadletter.Parse(durable); {
	case t.isDeadLetterStore:
		queue = queueOf(c.downstream.DeadLetteredFrom)
	case !t.virtual || !inBuffer:
	case t.deadLetters().targetOf(x) != "":
		queue = x.To
	default:
		queue = x.From
	}
	return queue
}
