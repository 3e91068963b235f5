package catalog

import (
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/realm"
)

// A store that gets another storage class moves to another part of its cluster: see
// realm.Realm.Split. There it has new ids, and its page says where its data is.

// movedStores returns what the pages of the present stores that move to another part are to say, by the
// name of the store. It is called before the stores get their new ids.
func (m *Machine) movedStores(before *realm.Realm) map[string]*statepb.CatalogStore {
	moved := map[string]*statepb.CatalogStore{}
	for _, move := range realm.ClassMoves(before, m.current) {
		moved[move.Store] = nil
	}
	for _, c := range m.clusters {
		for _, s := range c.GetStores() {
			if _, moves := moved[s.GetName()]; moves {
				moved[s.GetName()] = &statepb.CatalogStore{MovedFrom: c.GetId(), MovedId: s.GetId(), MovedEpochs: s.GetMovedEpochs() + int64(c.GetEpoch())}
			}
		}
	}
	return moved
}

func (m *Machine) recordMoves(moved map[string]*statepb.CatalogStore) {
	if len(moved) == 0 {
		return
	}
	for _, c := range m.clusters {
		for _, s := range c.GetStores() {
			if from := moved[s.GetName()]; from != nil {
				s.MovedFrom, s.MovedId, s.MovedEpochs = from.GetMovedFrom(), from.GetMovedId(), from.GetMovedEpochs()-int64(c.GetEpoch())
				m.put(clusterKey(c.GetId()), c)
			}
		}
	}
}
