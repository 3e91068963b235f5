package realm

// letterStores returns the stores to which durables of the cluster send their failed messages. Such a
// store keeps them without any other durable.
func (c *Cluster) letterStores() map[string]bool {
	stores := map[string]bool{}
	for _, s := range c.Stores {
		for _, d := range s.Durables {
			stores[d.DeadLetter] = true
		}
		for _, t := range s.Templates {
			stores[t.DeadLetter] = true
		}
	}
	return stores
}

// letterLoss returns a function that reports whether a store that kept every dead letter keeps fewer of
// them in the new definition of its cluster.
func letterLoss(oldCluster, newCluster *Cluster) func(old, new *Store) bool {
	took, takes := oldCluster.letterStores(), newCluster.letterStores()
	return func(old, new *Store) bool {
		if old == nil || new == nil || old.Retention.Any() || !took[old.Name] {
			return false
		}
		return new.Retention.Any() || !takes[new.Name]
	}
}
