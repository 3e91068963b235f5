package placement

import "time"

// Steady is how long a service must have been up to date before it gets a leadership that
// nobody asked for.
const Steady = 30 * time.Second

// Sight is what the leader of a cluster knows of the preferred service at one moment.
type Sight struct {
	Now    time.Duration // monotonic
	Heard  bool          // the service answers
	Match  uint64        // the last entry that it is known to have
	Commit uint64        // the last entry that the cluster has committed
	// Busy says that the cluster is suspended, saved, loaded or changed. Its leadership is
	// left alone.
	Busy bool
}

// Return follows a preferred service that does not lead. The zero value has seen nothing.
type Return struct {
	began  bool
	since  time.Duration // when the service last was not up to date
	commit uint64        // at the last sight
}

// See takes the next sight, and reports whether the service should lead now: it has been
// up to date for as long as steady says. A service is up to date if it has everything that
// was committed at the sight before.
func (r *Return) See(s Sight, steady time.Duration) bool {
	if !r.began || !s.Heard || s.Match < r.commit {
		r.began, r.since = true, s.Now
	}
	r.commit = s.Commit
	return !s.Busy && s.Heard && s.Now-r.since >= steady
}
