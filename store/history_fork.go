package store

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store/statefile"
)

// A cluster that is formed again has lost the end of its log, and with it ids that clients know. So
// its stores continue in a higher epoch, which the realm gives. The Fork is the first definition of
// the new group: no store exists before it, and so no client can use one too early. A state that is
// loaded later keeps the ids of its messages, but never takes a store back below its epoch.
//
// A promoted standby has lost the end of its log too, but keeps its state. Its stores fork in place.

const (
	// EpochGap is the distance between the epochs of two forks. A load that replaces a store takes
	// one of the epochs between them.
	EpochGap = 8
	// maxForks is how many forks a store remembers.
	maxForks = 16
)

// Fork is a jump in the ids of a store.
type Fork = statefile.Fork

// AppendFork appends a Fork, which needs [LevelFork]. It acts as the definition in it does, and the
// stores that it creates begin at their floors.
func AppendFork(dst []byte, c *statepb.Fork) []byte { return appendProto(dst, kindFork, c) }

// ForkInPlace returns the commands with which a promoted standby continues its state. Each store
// continues at its floor, or at the common one, and keeps the lineage that it had at the former place.
// All clients lose their locks and their places in groups, and later tokens are above tokenFloor.
func ForkInPlace(was Place, common uint16, floors []*statepb.EpochFloor, tokenFloor uint64) [][]byte {
	return [][]byte{AppendRaise(nil, LevelFork), AppendFork(nil, &statepb.Fork{
		Floors: floors, TokenFloor: tokenFloor,
		InPlace: &statepb.ForkInPlace{Realm: was.Realm[:], Cluster: was.Cluster, Epoch: uint32(was.Epoch), Floor: uint32(common)},
	})}
}

// fork applies a Fork.
func (m *Machine) fork(c *statepb.Fork) (Result, error) {
	switch {
	case slices.ContainsFunc(c.Floors, func(f *statepb.EpochFloor) bool { return f.Epoch == 0 || f.Epoch > math.MaxUint16 }):
		return invalid("a fork has a floor that is not an epoch"), nil
	case c.InPlace != nil:
		return m.forkInPlace(c), nil
	case len(c.Definition) == 0 || c.Definition[0] != kindDeploy && c.Definition[0] != kindDefine:
		return invalid("a fork needs a definition"), nil
	}
	first := m.revision == 0
	created := slices.DeleteFunc(c.Floors, func(f *statepb.EpochFloor) bool { return m.store(f.Store) != nil })
	r, err := m.applyProto(c.Definition)
	if err != nil || r.Code != OK {
		return r, err
	}
	for _, f := range created {
		if s := m.store(f.Store); s != nil {
			m.storeTrack.Touch(&s.mark, s.id)
			s.epoch, s.history.forks = uint16(f.Epoch), []Fork{{Epoch: uint16(f.Epoch)}}
		}
	}
	if first {
		m.raiseToken(c.TokenFloor)
	}
	return r, nil
}

// forkInPlace leaves the state that a cluster has when it is formed again and has loaded its last state.
// A saved state has no rosters, no seals and no unfinished load, so these end here too.
func (m *Machine) forkInPlace(c *statepb.Fork) Result {
	p := c.InPlace
	was := Place{Cluster: p.Cluster, Epoch: uint16(p.Epoch)}
	if len(c.Definition) > 0 || len(p.Realm) != len(was.Realm) || max(p.Epoch, p.Floor) > math.MaxUint16 {
		return invalid("a fork in place needs a place, a floor and no definition")
	}
	copy(was.Realm[:], p.Realm)
	floors := make(map[uint64]uint32, len(c.Floors))
	for _, f := range c.Floors {
		floors[f.Store] = f.Epoch
	}
	if m.loads.staged != nil {
		m.unstage(true)
	}
	for _, s := range m.stores {
		m.storeTrack.Touch(&s.mark, s.id)
		s.sealed = 0 // the realm may have lost the move. If it has not, the next copy seals the store again
		m.noteFork(s)
		m.forkStore(s, cmp.Or(floors[s.id], p.Floor), m.Lineage(was, s.id))
	}
	m.seals = 0
	for _, r := range treeOf(&m.rosters.byName).Values() {
		m.revise(r, func() { r.Members = nil })
	}
	m.raiseToken(c.TokenFloor)
	return Result{}
}

// forkStore lets s continue at a floor or above it, in a lineage. The caller has touched s.
func (m *Machine) forkStore(s *storeState, floor uint32, lineage uint64) {
	epoch := uint64(floor)
	if epoch <= uint64(s.epoch) {
		epoch = uint64(s.epoch) + EpochGap // the realm did not know of that epoch, so lost loads may have used the next ones
	}
	if epoch > math.MaxUint16 {
		s.history.lineage = lineageOf("perdure store without epochs %016x %d", lineage, m.term) // it uses ids again
	} else {
		s.history.lineage = lineage
		s.history.jump(s.last(), uint16(epoch), m.session, m.level, s.extensions().branches.open != 0)
		s.epoch, s.counter = uint16(epoch), 0
	}
	if s.ext != nil && s.ext.branches.open != 0 {
		s.ext.branches.touch()
		s.ext.branches.open = 0
	}
}

// raiseToken makes all later tokens higher than floor.
func (m *Machine) raiseToken(floor uint64) {
	if floor = min(floor, math.MaxInt64); floor > m.rosters.token {
		m.rosters.touch()
		m.rosters.token = floor
	}
}

// newest returns the last id that s has assigned, also if a fork followed it. It is 0 if there is none.
func (s *storeState) newest() message.ID { return newest(s.last(), s.history.forks) }

func newest(last message.ID, forks []Fork) message.ID {
	for _, f := range slices.Backward(forks) {
		if last == message.MakeID(f.Epoch, 0) {
			last = f.Last
		}
	}
	return last
}

// endsWith reports whether id is the last one of s. 0 stands for none.
func (s *storeState) endsWith(id message.ID) bool {
	if len(s.history.forks) == 0 {
		return id == s.last() || id == 0 && s.counter == 0
	}
	return id == s.last() || id == s.newest()
}

// epochAfterLoad returns the epoch in which s continues when it loads a store of that epoch. The result
// may be too high for an id.
func (s *storeState) epochAfterLoad(saved uint16) int {
	switch {
	case s.newest() != 0:
		return int(max(s.epoch, saved)) + 1
	case s.epoch == 0:
		return int(saved)
	case saved < s.epoch:
		return int(s.epoch)
	}
	return int(saved) + EpochGap // the realm did not know of that epoch, so lost loads may have used the next ones
}

// continued returns the history of a store that has loaded one of a file. lastSession is that of the file.
func (a *adoption) continued(saved history, lastSession uint64, level Level) history {
	h := history{lineage: saved.lineage, forks: saved.forks, reused: saved.reused}
	last := a.from.last()
	if a.epoch == a.from.epoch {
		if h.lineage == 0 && (h.reused == 0 || h.reused.Epoch() < a.epoch || last < h.reused) {
			h.reused = last + 1
		}
		return h
	}
	h.jump(last, a.epoch, lastSession, level, false)
	return h
}

// jump records that the ids continue in an epoch after last. stored says that the store has surely got a message since its last load.
func (h *history) jump(last message.ID, epoch uint16, lastSession uint64, level Level, stored bool) {
	switch {
	case level < LevelRecover:
		h.reused = 0
	case !stored && h.reused != 0 && h.reused.Epoch() == last.Epoch():
		h.reused = last + 1 // that load may have been another restore
	}
	if newest(last, h.forks) == 0 { // an unused store needs only one fork, so it never forgets that it is unused
		last, h.forks = 0, nil
	}
	h.forks = append(slices.Clone(h.forks), Fork{Last: last, Epoch: epoch, LastSession: lastSession})
	h.forks = h.forks[max(0, len(h.forks)-maxForks):]
}

// historyOf returns the history that a load gives for one of its stores.
func historyOf(t *statepb.LoadTarget) (h history, err error) {
	h = history{lineage: t.Lineage, reused: message.ID(t.Reused)}
	if len(t.Forks) > maxForks {
		return h, fmt.Errorf("store %q has %d forks, and at most %d are possible", t.Name, len(t.Forks), maxForks)
	}
	for _, f := range t.Forks {
		h.forks = append(h.forks, Fork{Last: message.ID(f.Last), Epoch: uint16(min(f.Epoch, math.MaxUint16)), LastSession: f.LastSession})
	}
	if !ascend(h.forks, math.MaxUint16) {
		return h, fmt.Errorf("the forks of store %q are not in order", t.Name)
	}
	return h, nil
}

// ascend reports whether each fork leads to a higher epoch, and none beyond the given one.
func ascend(forks []Fork, epoch uint16) bool {
	for _, f := range slices.Backward(forks) {
		if f.Epoch > epoch || f.Last.Epoch() >= f.Epoch {
			return false
		}
		epoch = f.Last.Epoch()
	}
	return true
}

// TargetOf returns how a store of a file is loaded into another one. If lineage is not 0, the store
// continues it.
func TargetOf(file *statefile.Manifest, name string, store, lineage uint64) *statepb.LoadTarget {
	h := file.Histories[name]
	t := &statepb.LoadTarget{Name: name, Store: store, Lineage: lineage, Reused: uint64(h.Reused)}
	for _, f := range h.Forks {
		t.Forks = append(t.Forks, &statepb.IdFork{Last: uint64(f.Last), Epoch: uint32(f.Epoch), LastSession: f.LastSession})
	}
	return t
}

// describe adds what a saved state says of the histories of its stores, and of tokens. A restore changes
// the histories, so they are not part of the state hash.
func (m *Machine) describe(about *statefile.Manifest) {
	if m.level < LevelFork {
		return
	}
	about.LastToken, about.Histories, about.IndependentMaps = m.rosters.token, nil, m.independentMaps(about.Stores)
	for _, saved := range about.Stores {
		if s, _ := m.StoreByName(saved.Name); len(s.s.history.forks) > 0 || s.s.history.reused != 0 {
			if about.Histories == nil {
				about.Histories = map[string]statefile.History{}
			}
			about.Histories[saved.Name] = statefile.History{Forks: s.s.history.forks, Reused: s.s.history.reused}
		}
	}
}

// Lineages returns the lineages of all stores, by name.
func (m *Machine) Lineages(at Place) map[string]uint64 {
	all := make(map[string]uint64, len(m.stores))
	for _, s := range m.stores {
		all[s.spec.name] = m.Lineage(at, s.id)
	}
	return all
}

// EpochAfterLoad returns the epoch in which the store would continue if it loaded a store of that epoch.
func (v Store) EpochAfterLoad(saved uint16) int { return v.s.epochAfterLoad(saved) }

// Forks returns the last forks of the store, the oldest first. They are not to be changed.
func (v Store) Forks() []Fork { return v.s.history.forks }

// ForkAfter returns the fork that ended an epoch. ok is false if none did, or if the store has forgotten it.
func (v Store) ForkAfter(epoch uint16) (f Fork, ok bool) { return forkAfter(v.s.history.forks, epoch) }

func forkAfter(forks []Fork, epoch uint16) (f Fork, ok bool) {
	at := slices.IndexFunc(forks, func(f Fork) bool { return f.Epoch > epoch })
	if at < 0 || len(forks) == maxForks && epoch < forks[0].Last.Epoch() {
		return f, false
	}
	return forks[at], true
}

// ForkedSince reports whether a fork has ended the epoch of an id.
func (v Store) ForkedSince(id message.ID) bool { return forkedSince(v.s.history.forks, id) }

func forkedSince(forks []Fork, id message.ID) bool {
	return len(forks) > 0 && id.Epoch() < forks[len(forks)-1].Epoch
}

// Lost reports whether a fork may have cut off an id.
func (v Store) Lost(id message.ID) bool { return CutOff(v.s.history.forks, id) }

// CutOff reports whether one of a store's forks may have cut off an id.
func CutOff(forks []Fork, id message.ID) bool {
	f, ok := forkAfter(forks, id.Epoch())
	return id != 0 && forkedSince(forks, id) && (!ok || id > f.Last)
}

// FirstReused returns the first id that may also name a message from before a restore, or 0.
func (v Store) FirstReused() message.ID { return v.s.history.reusedIn(v.s.epoch) }

// Reused reports whether an id may also name a message from before a restore.
func (v Store) Reused(id message.ID) bool { return v.FirstReused() != 0 && id >= v.FirstReused() }
