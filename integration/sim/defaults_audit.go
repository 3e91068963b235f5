package sim

import (
	"encoding/binary"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

// The rule: each confirmed message is acknowledged, pending, retained or a dead letter, and a map has the last value that was put into it.
// The other models follow the rules of a definition, so they accept any deletion that these allow. This audit never reads the rules.
//
// A message counts as confirmed once the log has stored it. The callers check that their answers agree with the log.

// owed names a message of a durable, or of the link to a destination.
type owed struct {
	holder string
	id     message.ID
}

// letterName names the origin of a dead letter, as its headers do.
type letterName struct{ durable, id string }

// deposits are the messages that the log has stored.
type deposits struct {
	places  []place // without values and letters
	letters map[letterName]message.ID
	values  map[uint64]map[string]message.ID // by map and key: the last put
}

func newDeposits() deposits {
	return deposits{letters: map[letterName]message.ID{}, values: map[uint64]map[string]message.ID{}}
}

func (d *defaults) learn(m *machine, e cluster.Entry, results []store.Result) {
	t := d.w.tellOf(m.Machine, e, results)
	if d.w.setup.amnesia > 0 {
		d.w.log = append(d.w.log, t)
	}
	d.tell(&t, e.Index)
}

// tell records the messages of an entry. The ledger of Kinds follows only the time and the state of the cluster.
func (d *defaults) tell(t *told, index uint64) {
	rest := *t
	rest.commands, rest.results = nil, nil
	for i, c := range t.commands {
		ofCluster := slices.Contains([]byte{kindDefine, kindFork, kindLoadCommit, kindSuspend, kindResume}, c[0])
		if ofCluster || t.results[i].Code == store.Invalid {
			rest.commands = append(rest.commands, c)
			rest.results = append(rest.results, t.results[i])
		}
	}
	d.kinds.tell(&rest, index)
	for i, c := range t.commands {
		if c[0] == kindTransact {
			d.learnPosts(c, t.results[i])
		}
	}
}

// learnPosts records the result of a transaction, and its messages if it has stored them.
func (d *defaults) learnPosts(c []byte, r store.Result) {
	undecided := slices.Contains([]store.Code{store.SessionUnknown, store.Suspended, store.Aborted}, r.Code)
	if undecided || r.Duplicate {
		return
	}
	le := binary.LittleEndian
	d.decided[[2]uint64{le.Uint64(c[9:]), le.Uint64(c[21:])}] = r
	if r.Code != store.OK {
		return
	}
	var t statepb.Transact
	rest, size := c[store.PublishHeaderLen+4:], le.Uint32(c[store.PublishHeaderLen:])
	d.w.judge.Check(proto.Unmarshal(rest[:size], &t))
	rest = rest[size:]
	for i, p := range t.Posts {
		for k, m := range d.parse(rest[:p.Bytes]) {
			d.deposit(p, r.Posts.IDs()[i]+message.ID(k), m)
		}
		rest = rest[p.Bytes:]
	}
}

func (d *defaults) deposit(p *statepb.Post, id message.ID, m *item) {
	m.born = d.calendar.now
	d.messages[place{p.Store, id}] = m
	switch p.Store {
	case builtinStore:
		durable, _ := m.Header(message.HeaderDurable)
		origin, _ := m.Header(message.HeaderID)
		d.letters[letterName{durable, origin}] = id
		d.w.seen.hit(BuiltinLetter)
	case goodsStore:
		if d.values[p.Map] == nil {
			d.values[p.Map] = map[string]message.ID{}
		}
		d.values[p.Map][m.Key] = id
	default:
		d.places = append(d.places, place{p.Store, id})
	}
}

// compare checks the rule on a replica that has applied all entries.
func (d *defaults) compare(n *node) {
	for _, at := range d.places {
		d.auditMessage(n, at)
	}
	for _, of := range d.w.definition.Stores[goodsStore-1].Durables {
		d.auditMap(n, of)
	}
}

func (d *defaults) auditMessage(n *node, at place) {
	s := d.w.definition.Stores[at.store-1]
	lost := func(holder string) {
		d.w.judge.Failf("replica %d: %s has lost the confirmed message %v of store %s", n.id, holder, at.id, s.Name)
	}
	for _, of := range s.Durables {
		kept := d.finished[owed{of.Name, at.id}] || n.hasPending(of.Id, at.id) || d.hasLetter(n, of.Name, at)
		if !kept {
			lost("durable " + of.Name)
		}
	}
	switch at.store {
	case historyStore:
		covered := d.calendar.now < d.messages[at].born+d.retention
		if covered && !n.hasPending(store.RetainedBy(historyStore), at.id) {
			lost("the retention")
		}
	case outgoingStore:
		o, ok := n.svc.Outlet(outgoingStore, linkDestination)
		waits := ok && o.Pending().Contains(at.id)
		if !waits && !d.finished[owed{linkDestination, at.id}] {
			lost("the link")
		}
	}
}

// hasLetter reports whether the built-in store has a letter from a durable, with the content of a message.
func (d *defaults) hasLetter(n *node, durable string, of place) bool {
	id, ok := d.letters[letterName{durable, of.id.String()}]
	if !ok || !n.hasPending(store.RetainedBy(builtinStore), id) {
		return false
	}
	return numberOf(&d.messages[place{builtinStore, id}].Message) == numberOf(&d.messages[of].Message)
}

func (d *defaults) auditMap(n *node, of *statepb.Durable) {
	want := d.values[of.Id]
	for _, key := range slices.Sorted(maps.Keys(want)) {
		var got store.Value
		if m, ok := n.svc.Durable(of.Id); ok {
			got, _ = m.Value([]byte(key))
		}
		if got.ID != want[key] {
			d.w.judge.Failf("replica %d: map %s has lost the confirmed value %v of key %s, and has %v", n.id, of.Name, want[key], key, got.ID)
		}
	}
}

func (n *node) hasPending(durable uint64, id message.ID) bool {
	d, ok := n.svc.Durable(durable)
	return ok && d.Pending().Contains(id)
}
