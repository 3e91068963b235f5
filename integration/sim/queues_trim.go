package sim

import (
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

const (
	kindTrim = 50
	kindIdle = 53
)

// deliverySight is what the ledger sees of a shared durable after an entry.
type deliverySight struct {
	watermark message.ID
	open      *durable.Set // pending, and not condemned
}

func sightDeliveries(m *store.Machine) map[uint64]deliverySight {
	if m.Level() < store.LevelQueues {
		return nil
	}
	all := map[uint64]deliverySight{}
	for _, id := range jobDurables {
		d, ok := m.Durable(id)
		if !ok || d.Kind() != durable.KindShared {
			continue
		}
		s := deliverySight{d.Watermark(), new(durable.Set)}
		s.open.AddAll(d.Pending())
		for first, n, ok := d.Condemned().NextRun(0); ok; first, n, ok = d.Condemned().NextRun(first + message.ID(n)) {
			s.open.Delete(first, first+message.ID(n-1))
		}
		all[id] = s
	}
	return all
}

// leaderTrims reports whether the machine leaves the limit of a durable to the leader, because its oldest message may be held.
func (k *kinds) leaderTrims(id uint64, oldest message.ID) bool {
	rules, after := k.durables[id].rules, k.calendar.entry.delivered[id]
	if k.level < store.LevelTrim || !rules.SpareHeld || rules.DiscardNewest || after.open == nil {
		return false
	}
	return oldest <= k.calendar.before[id].watermark || after.open.Contains(oldest)
}

// trim applies a Trim to a pending message. No subscriber may hold it.
func (k *kinds) trim(a *account, id message.ID) {
	if a.counts(id) {
		k.checkUnheld(a, id, "trims")
		k.shed(a, id, store.Discarded)
		if !letters(a.rules, store.Discarded) {
			k.remove(a, id)
		}
	}
}

// trimming reports whether the leader of a term may have withdrawn messages for a Trim that the log does not have yet.
func (k *kinds) trimming(a *account, term uint64) bool {
	if k.level < store.LevelTrim {
		return false
	}
	for _, n := range k.w.nodes {
		if n.up && n.leads == term {
			d, ok := n.svc.Durable(a.rules.Durable)
			return ok && n.svc.Leaving(d) > 0
		}
	}
	return false
}
