package dispatch

import (
	"cmp"
	"slices"

	"github.com/perdure/perdure/message"
)

// The queues of all keys share room for queueRoom ids equally, within these limits for each. A queue
// keeps its ids when its share falls. Even so, the n-th fullest queue never has more than the share
// of n queues, so all of them have at most 2.3 million ids, beside minQueue for each.
const (
	queueRoom = 1 << 18
	minQueue  = 8
	maxQueue  = 1 << 14
)

// queue is the line of a key behind which messages wait, or have waited.
type queue struct {
	key  uint64
	head message.ID   // has the turn; 0 while the next message is being read again
	ids  []message.ID // the next ones; some may be gone

	// The rest of the line is in order.aside, between from and last. last is 0 if there is no rest.
	from, last message.ID
	aside      uint64 // how many, with those that are gone
	missed     uint64 // the stretch of the sweep that has left one of them behind
	asked      bool   // it waits for the sweep, or leads it

	name         string
	since        int64 // when messages began to wait for head; see Clock
	before, next *queue
	listed       bool // in order.waiting
}

// sweep reads messages again that were set aside. It serves the queues that run low in rounds, in
// the order of their ids, and fills every other queue that it can on its way. So many queues share
// one reading.
type sweep struct {
	round, asking []*queue // of this round and of the next
	leader        *queue   // the sweep continues until this queue is almost full, or until is passed
	until         message.ID

	// In the present stretch, the sweep has read all that is aside from start to before at.
	stretch   uint64
	start, at message.ID
}

func (s *sweep) wanted() bool { return s.leader != nil || len(s.round)+len(s.asking) > 0 }

// covers reports whether q has no message aside before the position of the sweep.
func (s *sweep) covers(q *queue) bool { return q.from >= s.start && q.missed != s.stretch }

// share returns how many ids a queue may have.
func (o *order) share() int { return min(max(o.room/max(1, len(o.lines)), minQueue), maxQueue) }

// queueOf returns the queue of a key, and makes one if necessary. It returns nil if the key has no line.
func (o *order) queueOf(k Keyed) *queue {
	if head, ok := o.heads[k.Key]; ok {
		delete(o.heads, k.Key)
		o.lines[k.Key] = &queue{key: k.Key, head: head, name: string(k.Name)}
	}
	return o.lines[k.Key]
}

// join puts a message at the end of the line of its key, and reports whether it has the turn.
func (o *order) join(k Keyed) bool {
	if _, overtook := o.turns[k.ID]; overtook {
		return true
	}
	if k.Later {
		o.later.Add(k.ID, k.ID)
		return false
	}
	q := o.queueOf(k)
	if q == nil {
		o.heads[k.Key], o.turns[k.ID] = k.ID, k.Key
		return true
	}
	o.waiting.add(q)
	if q.last == 0 && len(q.ids) < o.share() {
		q.ids = append(q.ids, k.ID)
		o.queued++
		return false
	}
	o.aside.Add(k.ID, k.ID)
	if q.last == 0 || k.ID < q.from {
		q.from = k.ID
	}
	q.last = max(q.last, k.ID)
	q.aside++
	if k.ID < o.sweep.at {
		q.missed = o.sweep.stretch
	}
	return false
}

// takeBack moves a message that the sweep has read into the queue of its key, or sets it aside
// again. It reports whether the message has the turn.
func (o *order) takeBack(k Keyed) bool {
	q := o.lines[k.Key]
	if covered := o.sweep.covers(q); !covered || len(q.ids) >= o.share() {
		o.aside.Add(k.ID, k.ID)
		if covered {
			q.from, q.missed = k.ID, o.sweep.stretch
		}
		return false
	}
	turn := q.head == 0
	if turn {
		q.head, o.turns[k.ID] = k.ID, k.Key
		o.waiting.remove(q)
	} else {
		q.ids = append(q.ids, k.ID)
		o.queued++
	}
	q.aside--
	o.skipTo(q, k.ID+1)
	return turn
}

// skipTo notes that q has no message aside below id.
func (o *order) skipTo(q *queue, id message.ID) {
	if q.from = max(q.from, id); q.from > q.last {
		q.last, q.aside = 0, 0
	}
	o.review(q)
}

// advance gives the turn to the next message of a key, and returns it.
func (o *order) advance(key uint64) (message.ID, bool) {
	q := o.lines[key]
	if q == nil {
		delete(o.heads, key)
		return 0, false
	}
	for q.head = 0; q.head == 0 && len(q.ids) > 0; q.ids = q.ids[1:] {
		o.queued--
		if id, _, ok := o.NextRun(q.ids[0]); ok && id == q.ids[0] {
			q.head, o.turns[id] = id, key
		}
	}
	o.waiting.remove(q) // the others begin to wait for another message
	o.review(q)
	return q.head, q.head != 0
}

// review updates the waiting list and the sweep after a change of q.
func (o *order) review(q *queue) {
	if len(q.ids) > 0 || q.last != 0 {
		o.waiting.add(q)
		if !q.asked && o.low(q) {
			q.asked = true
			o.sweep.asking = append(o.sweep.asking, q)
		}
		return
	}
	o.waiting.remove(q)
	if q.ids = nil; q.head == 0 {
		delete(o.lines, q.key)
	}
}

// low reports whether q should get messages back that are aside.
func (o *order) low(q *queue) bool { return q.last != 0 && len(q.ids) < o.share()/2 }

// seekAside moves the sweep to the next message that it must read, and reports whether there is one.
func (o *order) seekAside() bool {
	s := &o.sweep
	for s.wanted() {
		q := s.leader
		if q == nil {
			o.chooseLeader()
			continue
		}
		if q.last != 0 && s.covers(q) && len(q.ids) < o.share()*3/4 {
			if id, _, ok := o.aside.NextRun(s.at); ok && id <= s.until {
				return true
			}
			s.at = max(s.at, s.until+1)
		}
		s.leader, q.asked = nil, false
		switch {
		case q.last == 0:
		case s.covers(q):
			o.skipTo(q, s.at)
		default:
			o.review(q)
		}
	}
	return false
}

// chooseLeader lets the next queue of the round lead the sweep, if it is still low.
func (o *order) chooseLeader() {
	s := &o.sweep
	begins := len(s.round) == 0
	if begins {
		s.round, s.asking = s.asking, nil
		slices.SortStableFunc(s.round, func(a, b *queue) int { return cmp.Compare(a.from, b.from) })
	}
	q := s.round[0]
	s.round[0], s.round = nil, s.round[1:]
	if begins || q.from > s.at {
		s.stretch++
		s.start, s.at = q.from, q.from
	}
	if q.asked = o.low(q); q.asked {
		s.leader, s.until = q, q.last
	}
}
