package sim

import (
	"encoding/binary"
	"slices"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/integration/model"
	"github.com/perdure/perdure/store"
)

// The judge knows what follows from the log. When an epoch begins with what one replica
// had, some entries may never have happened, and others may have been committed after all.
// So a new judge is told the entries of that replica from the beginning.

// told is an entry as the judge was told it.
type told struct {
	term     uint64 // rises over all epochs
	raft     uint64 // the term within its epoch
	stamp    int64
	loads    bool // the state with which the epoch begins was not there yet
	commands [][]byte
	results  []store.Result

	// Of the workload Queues.
	sighting
	handed []handOut // before the next entry
}

// history is what the judge was told.
type history struct {
	past  []told // with whose state the present epoch begins
	log   []told // the entries of the present epoch, from index 1
	terms uint64 // the highest term in past
	loads bool   // the state of past is not loaded yet
	again bool   // a new judge is being told the past
	lag   int64  // running time R of the present epoch, less that of the judge

	steady steadiness
	allDue int64                   // a time after all delivery times
	token  uint64                  // the highest one that a client got
	time   int64                   // cluster time T of the last entry
	made   []*outgoing             // all batches
	sums   []uint64                // of the messages, by number
	firsts map[uint64]*model.Batch // by the number of the first message
	stamps map[*model.Batch]int64  // of stored batches
	gone   uint64                  // durables that no longer exist have ids of their own
	heirs  map[uint64]uint64       // the ids of durables in the next epoch, by present id
	next   map[durableName]uint64  // the same by name
}

type durableName struct {
	store uint64
	name  string
}

// tellOf returns what the judge is to be told of an entry. It copies the commands if they
// may be needed again.
func (w *world) tellOf(m *store.Machine, e cluster.Entry, results []store.Result) told {
	t := told{term: w.terms + e.Term, raft: e.Term, stamp: e.Stamp, loads: w.loads, commands: e.Commands, results: results}
	_, t.running = m.Time()
	if w.queues {
		t.sighting = sight(m)
	}
	for _, c := range e.Commands {
		if sum := w.proposed[xxhash.Sum64(c)]; sum != nil {
			sum.applied++
			w.checkTally(sum)
		}
	}
	if w.setup.amnesia > 0 {
		t.commands = make([][]byte, len(e.Commands))
		for i, c := range e.Commands {
			t.commands[i] = slices.Clone(c)
		}
		t.results = slices.Clone(results)
	}
	return t
}

// tell tells the judge an entry. While the cluster loads the state with which its epoch
// begins, the judge already has that state. So it is not told of the load itself, and its
// time stands still.
func (w *world) tell(t *told, index uint64) {
	if !t.loads {
		w.judge.Machine.Advance(t.term, t.stamp)
		w.time = max(w.time, t.stamp)
	}
	loads := t.loads
	for i, c := range t.commands {
		r := t.results[i]
		if r.Code == store.Invalid && w.poisoned[string(c)] {
			w.seen.hit(PoisonApplied)
			continue
		}
		switch {
		case loads && c[0] == kindLoadCommit && r.Code == store.OK:
			loads, w.loads = false, false
		case c[0] == kindLoadPart || c[0] >= kindLoadBegin && c[0] <= kindLoadAbort:
		case loads && c[0] == kindPublish && r.Code == store.OK:
			w.judge.Failf("entry %d: a batch is stored before the state of the epoch is loaded", index)
		default:
			w.learnCommand(c, resultOf(r))
		}
		if r.Code == store.Diverged || r.Code == store.Invalid {
			w.judge.Failf("entry %d: %s: %v: %s", index, store.Command(c), r.Code, r.Detail)
		}
		if err := w.judge.Err(); err != nil {
			w.noteText(0, "command", index, uint64(i), 0, store.Command(c))
			return
		}
	}
}

// tellAgain makes a new judge, and lets the workload tell it the past.
func (w *world) tellAgain() {
	w.steady = steadiness{}
	w.judge, w.log, w.lag, w.time, w.reigns = model.New(), nil, 0, 0, map[uint64]*reign{}
	w.adopted, w.stamps = map[uint64]uint64{}, map[*model.Batch]int64{}
	for _, b := range w.made {
		for _, c := range b.Messages {
			w.judge.Publishing(b.to, c)
		}
	}
	w.work.renew()
}

// tellPast calls tell for each entry of the past. Their events do not count again.
func (w *world) tellPast(tell func(t *told, index uint64)) {
	seen := *w.seen
	w.again = true
	for i := range w.past {
		tell(&w.past[i], uint64(i))
		w.terms = max(w.terms, w.past[i].term)
	}
	w.again = false
	w.judge.Machine.NewEpoch()
	*w.seen = seen
}

// compareReceipts tells a new judge what publishers know. They know of some batches that these are
// stored. Those that are not in the past are lost with the old epoch.
func (w *world) compareReceipts() {
	for _, b := range w.made {
		_, stored := w.stamps[b.Batch]
		switch {
		case b.refused && stored && !b.undone:
			// The cluster had refused it, and has lost the entry in which it did. But an
			// earlier attempt was in the log that is left.
			b.refused = false
		case b.refused:
			w.judge.Refused(b.Batch)
		case b.first == 0:
		case w.judge.NumberOf(b.to, b.first) == b.Messages[0].Number:
			w.judge.Confirmed(b.Batch, b.first)
		default:
			b.first = 0
			w.seen.hit(ConfirmedLost)
		}
	}
}

// reserveNames makes the judge count the dynamic durables that exist in the next epoch. The
// cluster numbers them anew when it loads them.
func (w *world) reserveNames() {
	m := w.judge.Machine
	m.Stores[1] = &model.Store{}
	for i := range uint64(len(w.next)) {
		id := dynamic | (i + 1)
		w.judge.Check(m.CreateDurable(1, "reserved", false, model.Interest{All: true}, model.Result{Code: "ok", Durable: id, Created: true}))
		delete(m.Durables, id)
	}
	delete(m.Stores, 1)
}

// dynamic is set in the ids of durables that subscribers created.
const dynamic = 1 << 63

// heir returns the id that a durable gets in the next epoch. Subscribers know its name.
func (w *world) heir(durable uint64) uint64 {
	if durable&dynamic == 0 {
		return durable
	}
	if d := w.judge.Machine.Durables[durable]; d != nil {
		if id, ok := w.next[durableName{d.Store, d.Name}]; ok {
			return id
		}
	}
	return dynamic | 1<<41 // there is none
}

// rename gives the durables in the past the ids that they have in the next epoch.
func (w *world) rename() {
	heirs := map[uint64]uint64{}
	to := func(id uint64) uint64 {
		if id&dynamic == 0 {
			return id
		}
		if _, ok := heirs[id]; !ok {
			w.gone++
			heirs[id] = dynamic | 1<<40 | w.gone
		}
		return heirs[id]
	}
	for id, heir := range w.heirs {
		heirs[id] = heir
	}
	for i := range w.past {
		w.past[i].rename(to)
	}
}

func (t *told) rename(to func(uint64) uint64) {
	le := binary.LittleEndian
	for i, c := range t.commands {
		if t.results[i].Code == store.Invalid {
			continue
		}
		t.results[i].Durable = to(t.results[i].Durable)
		switch c[0] {
		case kindSettle, kindRelease, kindWatermark:
			le.PutUint64(c[1:], to(le.Uint64(c[1:])))
		case kindDeleteDurable:
			p := &statepb.DeleteDurable{}
			if proto.Unmarshal(c[1:], p) == nil {
				t.commands[i] = store.AppendDeleteDurable(nil, to(p.Durable))
			}
		case kindAttach:
			p := &statepb.Attach{}
			if proto.Unmarshal(c[1:], p) == nil {
				t.commands[i] = store.AppendAttach(nil, to(p.Durable), p.Process, p.Nonce)
			}
		case kindDetach:
			p := &statepb.Detach{}
			if proto.Unmarshal(c[1:], p) == nil {
				t.commands[i] = store.AppendDetach(nil, to(p.Durable), p.Attach)
			}
		}
	}
}

// agreed returns the last entry in the log of a node that was also applied. Equal terms at an
// index mean equal logs up to there.
func (w *world) agreed(n *node) uint64 {
	at, _ := n.mem.LastIndex() // a MemLog returns no error here
	for at = min(at, uint64(len(w.log))); at > 0; at-- {
		if term, err := n.mem.Term(at); err != nil || term == w.log[at-1].raft {
			break // below its first index it has applied everything
		}
	}
	return at
}

// settledBefore tells a new judge that subscribers received and acknowledged messages.
func (w *world) settledBefore(durable uint64, ranges []model.Range) {
	d := w.judge.Machine.Durables[durable]
	if d == nil {
		return
	}
	for _, r := range ranges {
		for id := r.First; id <= min(r.Last, w.judge.Machine.Stores[d.Store].Last); id++ {
			if _, ok := d.Pending[id]; ok {
				number := w.judge.NumberOf(d.Store, id)
				w.judge.Received(durable, id, number, w.sums[number-1])
				w.judge.Acked(0, durable, 0, id)
			}
		}
	}
}
