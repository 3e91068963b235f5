package recovery

import (
	"cmp"

	"github.com/perdure/perdure/internal/amqp/deadletter"
	"github.com/perdure/perdure/internal/amqp/queuename"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// A promotion can lose dead letters that were on their way, in the store of letters or in trays. A full queue that drops its head
// discards a recovered one.
//
// So such a letter needs room in the queue that its tray waits for, or else in each discarding queue that it may reach.
// For example, a tray has lost 3 letters for parked, which has room for 1. The tray gets 1, and that room stays taken until the door has moved it.

// hostLetters is a look at the dead letters of a virtual host.
type hostLetters struct {
	messages   string // the store
	discarding []store.Durable
	byID       map[string]store.Durable // the queues
	byName     queueIndex

	waiting map[string]amount       // in trays, by the id of the queue that they wait for
	inTrays amount                  // recovered, and without such a queue. The door may find a route to any
	next    amount                  // still in their queues, or recovered or due in the store of letters
	rooms   map[string][]onwardRoom // by tray, or by the durable in which a letter has died
}

// lookAtLetters reads both stores of a virtual host, which are in one group.
func lookAtLetters(svc *service.Service, messages, letters string) *hostLetters {
	h := &hostLetters{messages: messages, byID: map[string]store.Durable{}, waiting: map[string]amount{}, rooms: map[string][]onwardRoom{}}
	st, ok := svc.StoreByName(messages)
	if !ok {
		return h
	}
	h.discarding, h.byName = st.Discarding(), indexQueues(svc, st)
	trays := map[deadletter.Buffer]store.Durable{}
	svc.Durables(st.ID(), func(d store.Durable) bool {
		if x, ok := deadletter.Parse(d.Name()); ok {
			trays[x] = d
		} else if id := queueID(d.Name()); id != "" {
			h.byID[id] = d
		}
		return true
	})
	for x, d := range trays {
		if id := h.targetOf(x); id != "" {
			h.waiting[id] = h.waiting[id].plus(asLetters(d, d.Pending().Len()))
		} else {
			h.inTrays = h.inTrays.plus(asLetters(d, d.Recovered()))
		}
	}
	if way, ok := svc.StoreByName(letters); ok {
		if d, ok := svc.DurableByName(way.ID(), realm.LettersDurable); ok {
			all := d.Pending().Len()
			h.next = asLetters(d, min(all, all-d.Backlog().Delayed+d.Recovered())).plus(dyingInto(svc, way.ID()))
		}
	}
	return h
}

// targetOf returns the id of the present queue that a tray waits for, or "".
func (h *hostLetters) targetOf(x deadletter.Buffer) string {
	if _, exists := h.byID[x.ToID]; exists || x.ToID == "" {
		return x.ToID
	}
	return queueID(h.byName.durableOf(x.To))
}

func (h *hostLetters) comingTo(d store.Durable) amount { return h.inTraysFor(d).plus(h.next) }

func (h *hostLetters) inTraysFor(d store.Durable) amount {
	return h.waiting[queueID(d.Name())].plus(h.inTrays)
}

// fitUnderWay judges the room for a lost letter. x is its tray, or has nothing for a letter in the store of letters.
func (t *triage) fitUnderWay(c candidate, p pairing, x deadletter.Buffer) pairing {
	h, key, from := t.host(), c.onward.DiedIn, c.onward.DiedIn
	name := queueOf(from)
	if x.ID != "" {
		name, key, from = p.former, p.former, queuename.Durable(x.From, x.FromID)
	}
	behind, id := lettersInWords(from, true), h.targetOf(x)
	if id != "" {
		behind = inWords(h.byID[id].Name(), true)
	}
	rooms, found := h.rooms[key]
	if !found {
		named, known := c.letters[p.former]
		for _, to := range h.discarding {
			queue, toID := queuename.Split(to.Name())
			reached := toID == id
			if id == "" {
				reached = !known || namesQueue(named, to) || deadletter.Buffer{To: x.To}.Names(queue) // a tray has only the start of a long name
			}
			if reached {
				name := ofStore(inWords(to.Name(), true), h.messages)
				rooms = append(rooms, onwardRoom{Name: name, Left: leftIn(to.Room()), Coming: h.comingTo(to)})
			}
		}
		h.rooms[key] = rooms
	}
	if len(rooms) == 0 { // it can wait in a tray
		return p
	}
	return t.fitOnward(p, behind, cmp.Or(name, p.former), rooms, c.onward.Bytes+letterHeaders)
}

// queueOfLetter returns the queue under whose name the plan counts a lost letter in a durable, or "".
func (t *triage) queueOfLetter(c candidate, durable string) (queue string) {
	switch x, inTray := deadletter.Parse(durable); {
	case t.ofLetters:
		queue = queueOf(c.onward.DiedIn)
	case !t.virtual || !inTray:
	case t.host().targetOf(x) != "":
		queue = x.To
	default:
		queue = x.From
	}
	return queue
}
