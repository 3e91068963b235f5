package catalog

import (
	"fmt"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/realm"
)

// A store moves when it gets another storage class or another cluster: see realm.StoreMoves. In its new
// place it has new ids, and its page says where its data is.

// EndMove says that the cluster which a store has left has deleted its copy. Repeating it is harmless.
type EndMove struct{ Store uint64 } // its id in the new cluster

// Encode returns the command for the log.
func (c EndMove) Encode() []byte {
	return encode(&statepb.CatalogCommand{Command: &statepb.CatalogCommand_EndMove{EndMove: &statepb.CatalogEndMove{Store: c.Store}}})
}

func (m *Machine) endMove(store uint64) Result {
	if m.level() < LevelMove {
		return m.belowMoves()
	}
	for _, c := range m.clusters {
		for _, s := range c.GetStores() {
			if s.GetId() == store && s.GetMovedFrom() != 0 && !s.GetMoveEnded() {
				s.MoveEnded = true
				m.put(clusterKey(c.GetId()), c)
				m.extend() // the count of changes orders the views
			}
		}
	}
	return m.result(OK, "")
}

func (m *Machine) belowMoves() Result {
	return m.result(Refused, fmt.Sprintf("moving a store needs level %d, and the realm has level %d", LevelMove, m.level()))
}

// Placed is a store with its cluster.
type Placed struct {
	Cluster *ClusterView
	Store   *StoreView
}

// Moving returns the stores that are [StoreView.Moving].
func (v *View) Moving() []Placed { return v.moving }

// Departed returns those of [View.Moving] that have left a cluster.
func (v *View) Departed(cluster uint64) []Placed { return v.departed[cluster] }

// addMoves finds the stores that are moving. pages are those of the view's clusters.
func (v *View) addMoves(pages []*statepb.CatalogCluster) {
	v.departed = map[uint64][]Placed{}
	for i, page := range pages {
		for j, s := range page.GetStores() {
			if from := s.GetMovedFrom(); from != 0 && !s.GetMoveEnded() && v.ClusterByID(from) != nil {
				at := Placed{&v.Clusters[i], &v.Clusters[i].Stores[j]}
				at.Store.Moving = true
				v.moving, v.departed[from] = append(v.moving, at), append(v.departed[from], at)
			}
		}
	}
}

// movedStores returns what the pages of the present stores that move are to say, by the
// name of the store. It is called before the stores get their new ids.
func (m *Machine) movedStores(before *realm.Realm) map[string]*statepb.CatalogStore {
	moved := map[string]*statepb.CatalogStore{}
	for _, move := range realm.StoreMoves(before, m.current) {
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
