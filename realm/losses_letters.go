package realm

import (
	"iter"
	"maps"
	"slices"
)

// LetterStores returns the stores to which durables of the cluster send their failed messages. Such a
// store keeps them without any other durable.
func (c *Cluster) LetterStores() map[string]bool {
	stores := map[string]bool{}
	for _, s := range c.Stores {
		if IsBuiltinLetters(s.Name) {
			stores[s.Name] = true
		}
		for name := range s.LetterStores() {
			stores[name] = true
		}
	}
	return stores
}

// LetterStores yields the stores that the durables of s name for their dead letters. It may yield a name several times.
func (s *Store) LetterStores() iter.Seq[string] {
	return func(yield func(string) bool) {
		stops := func(name string) bool { return name != "" && !yield(name) }
		for i := range s.Durables {
			if stops(s.Durables[i].DeadLetter) {
				return
			}
		}
		for i := range s.Templates {
			if stops(s.Templates[i].DeadLetter) || slices.ContainsFunc(s.Templates[i].DeadLetterStores, stops) {
				return
			}
		}
	}
}

// letterLoss returns a function that reports whether a store that kept every dead letter keeps fewer of
// them in the new definition of its cluster.
func letterLoss(oldCluster, newCluster *Cluster) func(old, new *Store) bool {
	took, takes := oldCluster.LetterStores(), newCluster.LetterStores()
	return func(old, new *Store) bool {
		if old == nil || new == nil || old.Retention.Any() || !took[old.Name] {
			return false
		}
		return new.Retention.Any() || !takes[new.Name]
	}
}

// LetterStores returns the names of the stores that take dead letters.
func (r *Realm) LetterStores() map[string]bool {
	names := map[string]bool{}
	for i := range r.Clusters {
		maps.Copy(names, r.Clusters[i].LetterStores())
	}
	return names
}
