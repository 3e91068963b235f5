package service

// Watcher is told when something may have changed in a durable. It then looks for itself. It
// serves readers of keys on every replica, whether it leads or not.
type Watcher struct {
	Durable uint64
	// Wake runs in a turn of the group and must not block. It is also called when the replica
	// begins or ceases to lead, and when the durable is deleted or replaced.
	Wake func()

	place int // among the watchers of the durable, from 1; 0 while it does not watch
}

// watchers are those of each durable. They are woken in a fixed order, so that the simulator can
// replay a run.
type watchers map[uint64][]*Watcher

// Watch adds a watcher.
func (s *Service) Watch(w *Watcher) {
	if w.place == 0 {
		s.watchers[w.Durable] = append(s.watchers[w.Durable], w)
		w.place = len(s.watchers[w.Durable])
	}
}

// Unwatch removes a watcher. It may be called again.
func (s *Service) Unwatch(w *Watcher) {
	all := s.watchers[w.Durable]
	if w.place == 0 || w.place > len(all) || all[w.place-1] != w {
		return
	}
	last := len(all) - 1
	all[w.place-1], all[last].place = all[last], w.place
	all[last], w.place = nil, 0
	if s.watchers[w.Durable] = all[:last]; last == 0 {
		delete(s.watchers, w.Durable)
	}
}

// Use notes that a client reads or changes the keys of a durable. So the durable counts as used,
// although it has no subscriber.
func (s *Service) Use(durable uint64) {
	if !s.led || !s.expires(durable) {
		return
	}
	if s.advancing.keys == nil {
		s.advancing.keys = map[uint64]struct{}{}
	}
	s.advancing.keys[durable] = struct{}{}
}

// usedKeys appends the durables whose keys were used since the last call, or are watched, if they are
// deleted when unused.
func (s *Service) usedKeys(dst []uint64) []uint64 {
	for _, id := range sorted(s.watchers) {
		if s.expires(id) {
			dst = append(dst, id)
		}
	}
	dst = append(dst, sorted(s.advancing.keys)...)
	s.advancing.keys = nil
	return dst
}

func (w watchers) wake(durable uint64) {
	for _, one := range w[durable] {
		one.Wake()
	}
}

func (w watchers) wakeAll() {
	for _, durable := range sorted(w) {
		w.wake(durable)
	}
}
