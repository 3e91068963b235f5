package dispatch

import (
	"slices"
	"sort"

	"github.com/perdure/perdure/message"
)

// A message that a returning subscriber claims had the turn under the earlier Dispatcher. It need not
// be the lowest of its key: a lower one may have joined the line later, at its time of delivery. So the
// order reads the keys of claimed messages before all others, and gives them the turn again. Next hands
// out nothing until then.

// claim notes that a subscriber has claimed messages.
func (o *order) claim(first, last message.ID) {
	if o == nil {
		return
	}
	o.claimed.Add(first, last)
	for r := range runsOf(o.open.NextRun, first, last) {
		o.claimed.Delete(r.First, r.Last)
	}
}

// unsure reports whether a message that has the turn may have to yield it to a claimed one.
func (o *order) unsure() bool { return o != nil && o.claimed.Len() > 0 }

// overtake puts a claimed message at the front of its line, and reports whether it has the turn. If it
// has another place in the line, that stays, and is passed over in the end.
func (d *Dispatcher) overtake(k Keyed) bool {
	o := d.order
	k.Later = false
	q := o.queueOf(k)
	if q == nil {
		return o.join(k)
	}
	defer o.review(q)
	if q.head != 0 {
		if d.claims.has(q.head) {
			// The subscriber has returned too late, or got its messages before the durable had an order.
			// The message goes behind the lower claimed ones: that moves few ids, however many are claimed.
			at := sort.Search(len(q.ids), func(i int) bool { return q.ids[i] >= k.ID || !d.claims.has(q.ids[i]) })
			q.ids = slices.Insert(q.ids, at, k.ID)
			o.queued++
			return false
		}
		delete(o.turns, q.head)
		o.open.Delete(q.head, q.head)
		d.takeFree(q.head, q.head)
		q.ids = slices.Insert(q.ids, 0, q.head)
		o.queued++
	}
	q.head, o.turns[k.ID] = k.ID, k.Key
	return true
}
