package bench

// publish sends as fast as messages are confirmed. The durable that keeps them has
// no subscriber.
func publish(r *run) (*Figures, error) {
	if err := r.feedAll(); err != nil {
		return nil, err
	}
	if r.load.Count > 0 {
		return r.publishCount()
	}
	r.publishUntilOver()
	f, err := r.window(r.confirmed)
	if err != nil {
		return nil, err
	}
	return r.finish(f)
}

// publishCount publishes a number of messages, instead of publishing for a time.
func (r *run) publishCount() (*Figures, error) {
	r.enter("warm-up", r.confirmed)
	if err := r.publishShares(r.sender(), max(1, r.load.Count/warmUp)); err != nil {
		return nil, err
	}
	from, err := r.begin(r.confirmed)
	if err != nil {
		return nil, err
	}
	r.enter(PhaseMeasure, func() int64 { return r.confirmed() - from.messages })
	r.measuring.Store(true)
	if err := r.publishShares(r.sender(), r.load.Count); err != nil {
		return nil, err
	}
	to, err := r.end(r.confirmed)
	if err != nil {
		return nil, err
	}
	f := r.figures(from, to)
	f.Count = r.load.Count
	return r.finish(f)
}

// share returns the part of count for publisher i of n.
func share(count, n, i int) int {
	part := count / n
	if i < count%n {
		part++
	}
	return part
}
