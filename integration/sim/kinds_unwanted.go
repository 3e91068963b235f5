package sim

import (
	"fmt"
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

// offer publishes messages of which pickyStore wants only some. Half of the transactions demand an error for the others.
// It acts in a quarter of the seeds. These are even, because only such seeds reach the newest level.
func (k *kinds) offer() {
	w := k.w
	if seed := w.opts.Seed % 8; seed != 4 && seed != 6 || !k.offerer.idle() || !w.fault(0.2) {
		return
	}
	list := make([]message.Message, 1+w.rng.IntN(3))
	for i := range list {
		w.numbers++
		list[i] = numbered(w.numbers)
		list[i].SetInt("g", int64(w.rng.IntN(5)/4))
		if w.chance(0.9) {
			list[i].Key = fmt.Sprint("key-", w.rng.IntN(3))
		}
	}
	t := k.transaction()
	t.post(pickyStore, 0, list...)
	t.MustBeWanted = w.chance(0.5)
	k.offerer.call(t, func(store.Result, bool) {})
}

// drops reports whether a message is unwanted, at a level at which the state counts it.
func (k *kinds) drops(p *statepb.Post, m *item) bool {
	return p.Store == pickyStore && k.level >= store.LevelUnwanted && !k.durables[pickyDurable].wants(m)
}

// refuses reports whether a transaction must fail, because a message of a post is unwanted.
func (k *kinds) refuses(t *statepb.Transact, p *statepb.Post, items []*item) bool {
	demanded := t.MustBeWanted || slices.ContainsFunc(k.rules.Stores, func(r *statepb.StoreRules) bool { return r.Store == p.Store && r.RefuseUnwanted })
	return demanded && slices.ContainsFunc(items, func(m *item) bool { return k.drops(p, m) })
}

// compareUnwanted compares the count of a replica with the ledger.
func (k *kinds) compareUnwanted(n *node) {
	if st, ok := n.svc.Store(pickyStore); ok && k.level >= store.LevelUnwanted && n.svc.Unwanted(st, "") != k.unwanted {
		k.w.judge.Failf("replica %d counts %d unwanted messages; by the log there are %d", n.id, n.svc.Unwanted(st, ""), k.unwanted)
	}
}
