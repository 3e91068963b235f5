package topology

// Owned returns the ids of the exclusive queues of a connection, also of those that are gone.
func (t *Topology) Owned(owner Owner) []string { return t.owned.sorted(owner) }

// Temporary reports whether a queue ends by itself, or has a name that the door has chosen.
func (q *Queue) Temporary() bool {
	return q.Owner != (Owner{}) || q.AutoDelete || q.Expires > 0 || Reserved(q.Name)
}
