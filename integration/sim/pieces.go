package sim

import (
	"bytes"
	"fmt"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

const (
	firstForgotten = 100 // the ids of the store and its durables are above it
	pieceSteps     = 48  // so that a few dozen messages take several pieces
	keptAlways     = 3   // no limit of the forgotten queue is below so many messages
)

// pieces is the workload Pieces: Kinds with one more store, which has no subscribers. An operator changes its limits, and replaces
// its durables and the store itself under their names. The ledger does not follow that store. Its queue must keep the newest
// messages and get no older ones. The usual checks compare the replicas, their checkpoints and their backups.
type pieces struct {
	*kinds
	store *statepb.Store // its first durable is the queue
	its   *statepb.StoreRules
	ids   uint64 // the last one of a store or a durable

	queue uint64       // the id of the queue, by the log
	got   []message.ID // all that it has got
}

func (p *pieces) open() {
	p.kinds.open()
	p.ids = firstForgotten
	p.store = &statepb.Store{Name: "forgotten", Durables: []*statepb.Durable{
		{Name: "queue", Kind: kindShared}, {Name: "some", Kind: kindShared, Matcher: `{"g":0}`}, {Name: "keys", Kind: uint32(durable.KindMap)},
	}}
	p.its = &statepb.StoreRules{Durables: []*statepb.Rules{{}, {}, {}}}
	p.replaceStore()
	p.w.definition.Stores = append(p.w.definition.Stores, p.store)
	p.rules.Stores = append(p.rules.Stores, p.its)
	p.w.deployNow()
}

func (p *pieces) equip(n *node) {
	p.kinds.equip(n)
	n.svc.SetPiece(pieceSteps)
}

func (p *pieces) replaceStore() {
	p.ids++
	p.store.Id, p.its.Store = p.ids, p.ids
	for i := range p.store.Durables {
		p.replaceDurable(i)
	}
}

func (p *pieces) replaceDurable(i int) {
	p.ids++
	p.store.Durables[i].Id, p.its.Durables[i] = p.ids, &statepb.Rules{Durable: p.ids}
}

func (p *pieces) act() {
	p.kinds.act()
	w := p.w
	switch n := w.serving(); {
	case n == nil || w.healed || !p.defined:
	case p.level < store.LevelPieces && w.chance(0.02):
		n.propose(store.AppendRaise(nil, store.LevelPieces), func(store.Result, error) {})
	case n.svc.Chores() > 0 && w.chance(0.02):
		w.backup()
	case w.chance(0.15):
		p.fill(n)
	case w.chance(0.03):
		p.change()
	}
}

func (p *pieces) fill(n *node) {
	w := p.w
	var b message.Builder
	for range 1 + w.rng.IntN(8) {
		m := message.Message{Key: fmt.Sprint(w.rng.IntN(500))}
		w.judge.Check(b.Add(m.SetInt("g", w.draw(2))))
	}
	n.propose(store.AppendPublish(nil, p.store.Id, 0, 0, 0, b.AppendTo(nil, message.Options{})), func(store.Result, error) {})
}

func (p *pieces) change() {
	w := p.w
	i := w.rng.IntN(len(p.store.Durables))
	switch r := p.its.Durables[i]; w.rng.IntN(10) {
	case 0:
		p.replaceStore()
	case 1, 2:
		p.replaceDurable(i)
	case 3:
		p.store.MessageLimit = w.rng.Uint64N(2) * 60
	case 4:
		p.its.All = []*statepb.Rules{nil, {MessageLimit: 300}}[w.rng.IntN(2)]
	case 5:
		p.its.Durables[max(i, 1)].MessageTtl = w.draw(2) * second
	default:
		r.MessageLimit, r.ByteLimit = w.rng.Uint64N(3)*keptAlways, w.rng.Uint64N(2)*keptAlways*200
	}
	w.deployNow()
}

func (p *pieces) learn(m *machine, e cluster.Entry, results []store.Result) {
	p.kinds.learn(m, e, results)
	if m.Chores() > 0 {
		p.w.seen.hit(ChoreLeft)
	}
	for i, c := range e.Commands {
		switch stores := store.StoresIn(c); {
		case results[i].Code != store.OK:
		case len(stores) > 0:
			if id := stores[len(stores)-1].Durables[0].Id; id != p.queue {
				p.queue, p.got = id, nil
			}
		case c[0] == kindPublish:
			p.learnBatch(store.CarriedBy(c)[0], results[i].First)
		}
	}
	d, ok := m.Durable(p.queue)
	if !ok || p.queue <= firstForgotten {
		return
	}
	n := int(d.Pending().Len())
	if n > len(p.got) || n < min(len(p.got), keptAlways) || n > 0 && d.Pending().Floor() != p.got[len(p.got)-n] {
		p.w.judge.Failf("entry %d: the forgotten queue has %v, which are not the newest of %v", e.Index, d.Pending(), p.got)
	}
}

func (p *pieces) learnBatch(c store.Carried, first message.ID) {
	b, err := message.ParseBatch(bytes.Clone(c.Batch))
	for i := 0; err == nil && c.Store > firstForgotten && i < b.Count(); i++ {
		id, x := first+message.ID(i), new(item)
		x.Message, err = b.Message(i)
		p.messages[place{c.Store, id}], p.got = x, append(p.got, id)
	}
	p.w.judge.Check(err)
}

func (p *pieces) enter(at phase) {
	p.kinds.enter(at)
	if at == healing {
		p.replaceStore()
		p.w.deployNow()
	}
}

func (p *pieces) unrest(leader *node) string {
	if n := leader.svc.Chores(); n > 0 {
		return fmt.Sprintf("%d chores are left", n)
	}
	return p.kinds.unrest(leader)
}
