package sim

import (
	"math"

	"github.com/anishathalye/porcupine"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/service/stored"
	"github.com/perdure/perdure/store"
)

// tableKeys are few, so that calls meet.
var tableKeys = [...]string{"a", "b", "c"}

// row has a value for each key, or 0. Only one call writes each value.
type row [len(tableKeys)]uint64

// table is the clients of a map, with the history of their calls. Porcupine checks that history
// without the log.
type table struct {
	k       *kinds
	users   []*tableUser
	history []porcupine.Operation
	clock   int64 // orders the beginnings and ends of calls
}

// tableUser makes one call at a time.
type tableUser struct {
	*caller
	reads     bool
	read      row // last
	revisions [len(tableKeys)]message.ID
}

// tableWrite sets some keys to a value, or deletes them if that is 0.
type tableWrite struct {
	keys        []int
	value       uint64
	conditional bool // on the first key having the value expected
	expected    uint64
}

// tableOutcome is the result of a tableWrite.
type tableOutcome struct{ known, done bool }

// tableModel has all keys in one state, so it also checks that calls with several keys are atomic.
var tableModel = porcupine.Model{
	Init: func() any { return row{} },
	Step: func(state, input, output any) (bool, any) {
		now := state.(row)
		write, ok := input.(tableWrite)
		if !ok {
			return output == now, now
		}
		holds := !write.conditional || now[write.keys[0]] == write.expected
		for _, key := range write.keys {
			if holds {
				now[key] = write.value
			}
		}
		out := output.(tableOutcome)
		return !out.known || out.done == holds, now
	},
}

func (t *table) open(k *kinds) {
	t.k = k
	for range 3 {
		t.users = append(t.users, &tableUser{caller: k.newCaller()})
	}
}

func (t *table) act() {
	w := t.k.w
	switch u := t.users[w.rng.IntN(len(t.users))]; {
	case u.reads || !u.idle() || !w.fault(0.4):
	case w.chance(0.6):
		t.get(u)
	default:
		t.write(u)
	}
}

func (t *table) tick() int64 {
	t.clock++
	return t.clock
}

func (t *table) write(u *tableUser) {
	w, tx := t.k.w, t.k.transaction()
	in := tableWrite{keys: w.rng.Perm(len(tableKeys))[:1+w.rng.IntN(2)], conditional: w.chance(0.4)}
	if first := in.keys[0]; in.conditional {
		in.expected = u.read[first]
		tx.Conditions = []*statepb.Condition{{Durable: tableDurable, Key: tableKeys[first], Revision: uint64(u.revisions[first])}}
	}
	if w.chance(0.8) {
		w.numbers++
		in.value = w.numbers
	}
	for _, key := range in.keys {
		m := numbered(in.value)
		if m.Key = tableKeys[key]; in.value == 0 {
			tx.Removes = append(tx.Removes, &statepb.RemoveKeys{Durable: tableDurable, Keys: []string{m.Key}})
		} else {
			tx.post(mapStore, 0, m)
			tx.Posts[len(tx.Posts)-1].Map = tableDurable
		}
	}
	if w.independent {
		t.disturb(tx)
	}
	began := t.tick()
	u.call(tx, func(r store.Result, known bool) {
		o := porcupine.Operation{Input: in, Call: began, Output: tableOutcome{known, r.Code == store.OK}, Return: t.tick()}
		if !known {
			o.Return = math.MaxInt64
		}
		t.history = append(t.history, o)
	})
}

// disturb adds a change that must not reach the map: a put into the other map, a deletion from it, or a publish.
func (t *table) disturb(tx *transaction) {
	w := t.k.w
	w.numbers++
	m := numbered(w.numbers)
	m.Key = tableKeys[w.rng.IntN(len(tableKeys))]
	switch w.rng.IntN(3) {
	case 0:
		tx.Removes = append(tx.Removes, &statepb.RemoveKeys{Durable: otherDurable, Keys: []string{m.Key}})
	case 1:
		tx.post(mapStore, 0, m)
		tx.Posts[len(tx.Posts)-1].Map = otherDurable
	default:
		tx.post(mapStore, 0, m)
	}
}

// get reads all keys at some node. A read that fails has no effect, and is not in the history.
func (t *table) get(u *tableUser) {
	w, began := t.k.w, t.tick()
	u.reads = true
	t.k.request(w.seek(), w.inEpoch(func() { u.reads = false }), func(n *node, reply func(func())) {
		look := func(cluster.Now) {
			values, revisions, ok := n.readTable()
			if !ok {
				reply(nil)
				return
			}
			reply(w.inEpoch(func() {
				w.seen.hit(MapRead)
				u.reads, u.read, u.revisions = false, values, revisions
				t.history = append(t.history, porcupine.Operation{Call: began, Output: values, Return: t.tick()})
			}))
		}
		if w.opts.Mutant == StaleGet {
			n.call(look)
			return
		}
		n.readThen(func() { n.call(look) })
	})
}

// readTable reads the map from the node's state and log.
func (n *node) readTable() (values row, revisions [len(tableKeys)]message.ID, ok bool) {
	d, ok := n.svc.Durable(tableDurable)
	if !ok || n.receive > 0 { // a snapshot may have replaced the log already
		return values, revisions, false
	}
	read := stored.Reader{Log: n.log}
	for i, key := range tableKeys {
		if v, there := d.Value([]byte(key)); there {
			m, err := read.Message(v.Batch, v.ID)
			if n.w.judge.Check(err); err != nil {
				return values, revisions, false
			}
			values[i], revisions[i] = numberOf(&m), v.ID
		}
	}
	return values, revisions, true
}

func (t *table) check() {
	if !porcupine.CheckOperations(tableModel, t.history) {
		t.k.w.judge.Failf("the %d calls of the map are not linearizable", len(t.history))
	}
}
