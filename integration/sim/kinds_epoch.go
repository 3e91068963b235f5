package sim

import (
	"slices"

	"github.com/anishathalye/porcupine"

	"github.com/perdure/perdure/store"
)

// When the cluster is formed again, a new ledger is told the entries of the replica whose state the
// epoch begins with. The replicas must then agree with that ledger: on pending messages, failed
// deliveries, keys, pauses and replays. Clients give up their sessions, deliveries and positions.

func (k *kinds) renew() {
	for _, c := range k.callers {
		c.abandon()
	}
	k.openLedger()
	k.w.tellPast(k.tell)
	for _, a := range k.durables { // the order does not matter
		clear(a.unseen)
	}
	if len(k.durables[workDurable].pending) > 0 {
		k.w.seen.hit(JobsInherited)
	}
	if len(k.table.users) > 0 {
		k.table.restart()
	}
	for _, x := range k.watchers {
		x.at, x.until = 0, 0
		clear(x.values)
	}
}

// forming reports whether the cluster refuses clients, because it lacks the state of its epoch.
func (k *kinds) forming() bool { return k.w.saved != nil || k.w.epoch > 0 && !k.defined }

// dial connects a client to some node. It returns nil if that fails.
func (k *kinds) dial() *conn {
	if k.forming() {
		return nil
	}
	return k.w.dial(k.w.seek())
}

// inEpoch returns a function that calls f unless another epoch has begun since now.
func (w *world) inEpoch(f func()) func() {
	epoch := w.epoch
	return func() {
		if w.epoch == epoch {
			f()
		}
	}
}

// abandon ends the session. The outcomes of its transactions are unknown.
func (c *caller) abandon() {
	queue := c.queue
	c.queue, c.session = nil, 0
	for _, t := range queue {
		t.done(store.Result{Code: store.SessionUnknown}, false)
	}
}

// restart checks the history, and begins a new one. Its first calls write what the ledger has.
func (t *table) restart() {
	t.check()
	t.history = nil
	for key, id := range t.k.durables[tableDurable].newest { // the order does not matter
		in := tableWrite{keys: []int{slices.Index(tableKeys[:], key)}, value: numberOf(&t.k.messages[place{mapStore, id}].Message)}
		t.history = append(t.history, porcupine.Operation{Input: in, Call: t.tick(), Output: tableOutcome{true, true}, Return: t.tick()})
	}
	for _, u := range t.users {
		*u = tableUser{caller: u.caller}
	}
}
