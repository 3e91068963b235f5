package realm

// Backlog describes the pending messages of a durable.
type Backlog struct {
	Pending  uint64
	Leaving  uint64 // those that have expired or were discarded, and wait to become dead letters
	Rejected uint64 // the same for rejected messages
	Failed   uint64 // the same for all failed messages
	Follows  bool   // the durable has no discard of its own, so it refuses if its template does
}

// Loses returns how many messages the deletion takes from a backlog at most.
func (loss *Deletion) Loses(b Backlog) uint64 {
	var waiting uint64 // for the dead-letter store
	if loss.Leaving {
		waiting = b.Leaving
	}
	if loss.Failed {
		waiting = max(waiting, b.Failed)
	} else if loss.Rejected {
		waiting += b.Rejected
	}
	keeps := loss.Keeps
	if b.Follows && loss.Template {
		keeps = loss.keepsRefusing
	}
	beyond := b.Pending - min(b.Pending, uint64(keeps))
	return max(beyond, min(waiting, b.Pending))
}

// Loss returns what a durable loses if next replaces its rules r. It has no names.
func (r *Rules) Loss(next *Rules) (loss Deletion) {
	loss.cuts(r, next, Template{})
	return loss
}
