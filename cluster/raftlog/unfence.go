package raftlog

// Pardon ends the fence of a copy, durably. The caller has begun a new era with this log, so that no member relies on an
// earlier promise of its replica.
func (l *Log) Pardon() error {
	e := l.engine
	e.mu.Lock()
	defer e.mu.Unlock()
	defer e.judgeOrphans()
	known := e.mu.registry.find(l.group)
	if known == nil || e.mu.closed {
		return ErrClosed
	}
	was := known.Forgot
	known.Forgot = ""
	if err := e.mu.registry.save(e.disk, e.opts.Dir); err != nil {
		known.Forgot = was
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.forgot = ""
	return nil
}
