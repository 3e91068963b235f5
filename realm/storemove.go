package realm

import (
	"fmt"
	"maps"
	"slices"
)

// A store moves when a definition gives it another storage class, or lists it in another cluster. Servers
// copy it from its old cluster, so that one must remain. A cluster that is deleted takes its stores with it.

// StoreMove is a store that moves to another part of its cluster, or to another cluster.
type StoreMove struct{ Store, From, To string } // From and To are parts

// StoreMoves returns the stores that move when next replaces old. Both are from Split.
func StoreMoves(old, next *Realm) (moves []StoreMove) {
	eachMove(old, next, func(s *Store, from, to *Cluster) { moves = append(moves, StoreMove{s.Name, from.Name, to.Name}) })
	return moves
}

// ChangesClusters reports whether a store moves to another cluster when next replaces old.
func ChangesClusters(old, next *Realm) bool { return len(leaversOf(old, next)) > 0 }

// WithoutLeavers returns old without the stores that next moves to other clusters. It returns old itself if
// there are none. Otherwise the result serves only for comparisons, because it may not be valid.
func WithoutLeavers(old, next *Realm) *Realm {
	gone := leaversOf(old, next)
	if len(gone) == 0 {
		return old
	}
	out := *old
	out.Clusters = slices.Clone(old.Clusters)
	for i := range out.Clusters {
		c := &out.Clusters[i]
		c.Stores = slices.DeleteFunc(slices.Clone(c.Stores), func(s Store) bool { return gone[s.Name].store != nil })
	}
	return &out
}

// eachMove calls f for each store that moves. s and from are of old, and to is of next.
func eachMove(old, next *Realm, f func(s *Store, from, to *Cluster)) {
	if old == nil || len(old.Clusters) == 1 && len(next.Clusters) == 1 && old.Clusters[0].Name == next.Clusters[0].Name {
		return
	}
	before, remain := map[string]placedStore{}, positions(next.Clusters)
	for i := range old.Clusters {
		c := &old.Clusters[i]
		if _, ok := remain[c.Defined()]; ok {
			for j := range c.Stores {
				before[c.Stores[j].Name] = placedStore{&c.Stores[j], c}
			}
		}
	}
	for i := range next.Clusters {
		to := &next.Clusters[i]
		for j := range to.Stores {
			if was, ok := before[to.Stores[j].Name]; ok && was.home.Name != to.Name {
				f(was.store, was.home, to)
			}
		}
	}
}

// placedStore is a store with its cluster.
type placedStore struct {
	store *Store
	home  *Cluster
}

// leavers are the stores that move to other clusters, as the old definition has them, by name.
type leavers map[string]placedStore

func leaversOf(old, next *Realm) leavers {
	found := leavers{}
	eachMove(old, next, func(s *Store, from, to *Cluster) {
		if from.Defined() != to.Defined() {
			found[s.Name] = placedStore{s, from}
		}
	})
	return found
}

// pairs is the function pairs for the stores of a cluster. A store that comes from another cluster is paired
// with its old definition, and one that leaves is left out. from is the cluster of o. losesLetters
// says that the store keeps fewer dead letters.
func (l leavers) pairs(old, new *Cluster, f func(from *Cluster, o, n *Store, losesLetters bool)) {
	losses := map[*Cluster]func(o, n *Store) bool{}
	pairs(old.Stores, new.Stores, func(o, n *Store) {
		from := old
		if n == nil && l[o.Name].store != nil {
			return
		}
		if o == nil && l[n.Name].store != nil {
			o, from = l[n.Name].store, l[n.Name].home
		}
		if losses[from] == nil {
			losses[from] = letterLoss(from, new)
		}
		f(from, o, n, losses[from](o, n))
	})
}

// Keeping returns next with those parts of old that have no stores any more, because the last ones
// move away. Their data is needed until it is copied.
func Keeping(old, next *Realm) *Realm {
	out := next
	for _, m := range StoreMoves(old, next) {
		if out.Cluster(m.From) != nil {
			continue
		}
		if out == next {
			copied := *next
			out = &copied
			out.Clusters = slices.Clone(next.Clusters)
			if out.source.moved = maps.Clone(next.source.moved); out.source.moved == nil {
				out.source.moved = map[string]string{}
			}
		}
		was := old.Cluster(m.From)
		of := indexOf(next.Clusters, was.PartOf)
		part := next.Clusters[of]
		part.Name, part.PartOf, part.Durability, part.Stores = was.Name, was.PartOf, was.Durability, nil
		at := fmt.Sprintf("clusters[%d]", of)
		out.source.moved[fmt.Sprintf("clusters[%d]", len(out.Clusters))] = out.source.original(at)
		out.Clusters = append(out.Clusters, part)
	}
	return out
}
