package bench

// backlog first publishes messages that stay pending, and then publishes as fast as
// messages are confirmed. Pending messages should cost nothing; compare with a
// backlog of 0.
func backlog(r *run) (*Figures, error) {
	if r.load.Backlog > 0 {
		if err := r.fill(r.load.Backlog); err != nil {
			return nil, err
		}
	} else if err := r.feedAll(); err != nil {
		return nil, err
	}
	r.publishUntilOver()
	f, err := r.window(r.confirmed)
	if err != nil {
		return nil, err
	}
	f.Backlog = r.load.Backlog
	return r.finish(f)
}
