package recovery

import (
	"cmp"
	"maps"
	"slices"

	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/server/states"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// Several servers have set a state of the same store aside, perhaps after several promotions. Within an epoch of the
// store, only the most advanced state counts: the others have messages that were consumed since, or never confirmed.
// A message of that state is lost unless the present store, or a state with a later epoch, has had its id.

// savedState is a state that a server has set aside.
type savedState struct {
	server   string
	serverID uint64
	states.SiteState
	whole bool // the call is about all of its stores
}

// idHistory says which ids a store has had.
type idHistory struct {
	last  message.ID
	forks []store.Fork
}

func (h idHistory) has(id message.ID) bool { return id <= h.last && !store.CutOff(h.forks, id) }

// presentHistory returns what a running store shares with states of earlier eras. A promotion forks every store,
// so a store without a fork was created later, and only has the same name.
func presentHistory(forks []store.Fork) idHistory {
	if len(forks) == 0 {
		return idHistory{}
	}
	return idHistory{message.MakeID(forks[len(forks)-1].Epoch, 0), forks}
}

// lostSource is a state with lost messages.
type lostSource struct {
	*savedState
	others map[string][]idHistory // for each store that is to be read: these have the messages that are not lost
}

// cuts returns the argument of store.ReadRemains.
func (s *lostSource) cuts() map[string]func(message.ID) bool {
	cut := map[string]func(message.ID) bool{}
	for name := range s.others {
		cut[name] = func(id message.ID) bool { return s.lost(name, id) }
	}
	return cut
}

// lost reports whether only this source has a message.
func (s *lostSource) lost(store string, id message.ID) bool {
	others, read := s.others[store]
	return read && !slices.ContainsFunc(others, func(h idHistory) bool { return h.has(id) })
}

// savedStore is a store in a state.
type savedStore struct {
	*savedState
	statefile.StoreSummary
}

// logTerm returns the term with which the log of a state has ended. The file of an absent service has the next one: see cluster.TermAlone.
func (s *savedState) logTerm() uint64 {
	if states.ParseName(s.File).Kind == states.Absent {
		return max(s.Manifest.Term, 1) - 1
	}
	return s.Manifest.Term
}

// follows reports whether s is more advanced than another state of the same store and epoch. The last id comes before the
// index, because that also counts the entries which a replica has added while it ran alone to save its state.
func (s savedStore) follows(o savedStore) bool {
	return cmp.Or(
		cmp.Compare(s.logTerm(), o.logTerm()),
		cmp.Compare(s.Manifest.Revision, o.Manifest.Revision), // the store may have been created again
		cmp.Compare(s.LastID, o.LastID),
		cmp.Compare(s.Manifest.Applied, o.Manifest.Applied),
	) > 0
}

// hasLaterIDs reports whether the state of an absent service has ids beyond the chosen state of the same epoch, which has a higher term.
// Those were never confirmed, unless release 0.6 wrote the chosen file: its term also rose with each vote.
func (s *savedState) hasLaterIDs(chosen map[string][]savedStore) bool {
	if states.ParseName(s.File).Kind != states.Absent {
		return false
	}
	for _, st := range s.Manifest.Stores {
		for _, other := range chosen[st.Name] {
			same := other.Epoch == st.Epoch && other.Manifest.Cluster == s.Manifest.Cluster
			if same && other.LastID < st.LastID {
				return true
			}
		}
	}
	return false
}

// chooseSources returns the states that must be read, the oldest first. present has the forks of each store that is asked
// for, and none for a store that the realm lacks.
func chooseSources(saved []savedState, present map[string][]store.Fork) (plan []*lostSource) {
	sources := map[*savedState]*lostSource{}
	for name, found := range mostAdvanced(saved) {
		forks, asked := present[name]
		if !asked {
			continue
		}
		others := []idHistory{presentHistory(forks)}
		slices.SortFunc(found, func(a, b savedStore) int {
			return cmp.Or(cmp.Compare(b.LastID, a.LastID), cmp.Compare(b.Manifest.Time, a.Manifest.Time), cmp.Compare(a.File, b.File))
		})
		for _, st := range found {
			if !slices.ContainsFunc(others, func(h idHistory) bool { return h.has(st.LastID) }) {
				if sources[st.savedState] == nil {
					sources[st.savedState] = &lostSource{st.savedState, map[string][]idHistory{}}
				}
				sources[st.savedState].others[name] = slices.Clone(others)
			}
			others = append(others, idHistory{st.LastID, st.Manifest.Histories[name].Forks})
		}
	}
	return slices.SortedFunc(maps.Values(sources), func(a, b *lostSource) int {
		return cmp.Or(cmp.Compare(a.Manifest.Time, b.Manifest.Time), cmp.Compare(a.File, b.File))
	})
}

// mostAdvanced returns, for each store, its most advanced state in each of its epochs and parts.
func mostAdvanced(saved []savedState) map[string][]savedStore {
	all := map[string][]savedStore{}
	for i := range saved {
		m := saved[i].Manifest
		for _, st := range m.Stores {
			found, this := all[st.Name], savedStore{&saved[i], st}
			switch at := slices.IndexFunc(found, func(o savedStore) bool { return o.Epoch == st.Epoch && o.Manifest.Cluster == m.Cluster }); {
			case at < 0:
				all[st.Name] = append(found, this)
			case this.follows(found[at]):
				found[at] = this
			}
		}
	}
	return all
}
