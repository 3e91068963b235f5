package store

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store/statefile"
)

// A lineage identifies a history within which an id names one message. All servers compute the same
// one. Clients keep lineages, so the texts that are hashed here never change.

// Place says where a machine runs.
type Place struct {
	Realm   [16]byte
	Cluster uint64
	Epoch   uint16 // of the cluster
}

// history determines the lineage of a store, from [LevelLineage] on. It also says where the ids of the
// store jump. A load begins a new lineage unless its command continues one.
type history struct {
	lineage uint64 // that the store has brought along; 0: it follows from the place
	// load is the last load of the machine before the first one that concerned only other stores.
	load  uint64
	apart bool // whether load counts

	forks []Fork // the oldest first; never changed in place
	// reused is the first id after those of a restored file, or 0. Below [LevelRecover], a fork resets it.
	reused message.ID
}

// reusedIn returns the first id of an epoch that may also name a message from before a restore, or 0.
func (h *history) reusedIn(epoch uint16) message.ID {
	if h.reused.Epoch() != epoch {
		return 0
	}
	return h.reused
}

// jumps reports whether h says anything about ids.
func (h *history) jumps() bool { return len(h.forks) > 0 || h.reused != 0 }

// LoadOf returns the load after which the present history of a store began, or 0.
func (m *Machine) LoadOf(store uint64) uint64 {
	if s := m.store(store); s != nil && s.history.apart {
		return s.history.load
	}
	return m.loads.done
}

// epochOf returns the epoch of a store's ids, or 0 if there is no such store.
func (m *Machine) epochOf(store uint64) uint16 {
	if s := m.store(store); s != nil {
		return s.epoch
	}
	return 0
}

// Lineage returns the lineage of a store, which is never 0. It changes when a saved state is loaded
// into the store, because the store then lacks the ids that it had assigned after the file was
// saved. It stays when the store moves, when a cluster that is formed again loads its last state, and when the store is [Machine.AsSaved].
func (m *Machine) Lineage(at Place, store uint64) uint64 {
	if s := m.store(store); s != nil && s.history.lineage != 0 {
		return s.history.lineage
	}
	return lineageOf("perdure store lineage %x %d %d %016x %d %d", at.Realm, at.Cluster, store, m.LoadOf(store), m.epochOf(store), at.Epoch)
}

// DurableLineage returns the lineage of a durable of a store, also of one that was deleted. It changes
// with the place and with a load into the store. It also changes when the durable is rewound: an
// acknowledgement from before must not settle a message that is replayed.
func (m *Machine) DurableLineage(at Place, store, durable uint64) uint64 {
	var more string
	if at.Epoch > 0 {
		more = fmt.Sprintf(" %d", at.Epoch)
	}
	if d, ok := m.Durable(durable); ok && d.Rewinds() > 0 {
		more += fmt.Sprintf(" rewound %d", d.Rewinds())
	}
	return lineageOf("perdure lineage %x %d %d %016x %d%s", at.Realm, at.Cluster, durable, m.LoadOf(store), m.epochOf(store), more)
}

// LastingLineage returns a lineage of a durable that stays as long as that of its store does, unless
// the durable is rewound.
func (m *Machine) LastingLineage(at Place, d Durable) uint64 {
	return lineageOf("perdure lasting lineage %016x %q %d", m.Lineage(at, d.Store()), d.Name(), d.Rewinds())
}

func lineageOf(format string, args ...any) uint64 {
	sum := sha256.Sum256(fmt.Appendf(nil, format, args...))
	return max(1, binary.LittleEndian.Uint64(sum[:]))
}

// keepHistories gives the targets of a load their new histories, and lets the other stores keep theirs.
// The load is not the last one yet.
func (m *Machine) keepHistories(g *staging, plan []adoption) {
	if m.level < LevelLineage {
		return
	}
	for _, s := range m.stores {
		m.storeTrack.Touch(&s.mark, s.id)
		if !s.history.apart {
			s.history.load, s.history.apart = m.loads.done, true
		}
	}
	for i := range plan {
		plan[i].to.history = plan[i].continued(g.targets[i].history, g.state.session, m.level)
	}
}

// AsSaved reports whether a store has neither gained nor lost a message since a state was saved from it. at is the place of m.
func (m *Machine) AsSaved(at Place, file *statefile.Manifest, saved *statefile.StoreSummary) bool {
	v, ok := m.StoreByName(saved.Name)
	if !ok || file.Lineages[saved.Name] != m.Lineage(at, v.ID()) {
		return false
	}
	if v.s.newest() != newest(saved.LastID, file.Histories[saved.Name].Forks) || len(v.s.durables) != len(saved.Durables) {
		return false
	}
	return !slices.ContainsFunc(saved.Durables, func(was statefile.DurableSummary) bool {
		d := v.s.names[was.Name]
		return d == nil || d.pending.Len() != was.Pending || d.matched != was.Matched
	})
}
