package topology

// Owned returns the ids of the exclusive queues of a connection, also of those that are gone.
func (t *Topology) Owned(owner Owner) []string { return t.owned.sorted(owner) }

// Temporary reports whether a queue ends by itself, or has a name that the gateway has chosen.
func (q *Queue) Temporary() bool {
	return q.Owner != (Owner{}) || q.AutoDelete || q.Expires > 0 || Reserved(q.Name)
}

// Disposable reports whether nothing depends on the last settlements of a queue's consumer, as with a queue for one reply.
// No consumer succeeds it, and no message becomes a dead letter.
func (q *Queue) Disposable() bool {
	return q.Owner != (Owner{}) && q.AutoDelete && !q.SingleActive && !q.DeadLetters
}
