package service

import (
	"math"
	"slices"

	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

// Watcher is told when keys with its prefix may have changed in a durable. It then looks for itself. It
// serves readers of keys on every replica, whether it leads or not.
type Watcher struct {
	Durable uint64
	Prefix  string
	// Wake runs in a turn of the group and must not block. It is also called when the replica
	// begins or ceases to lead, and when the durable is deleted or replaced.
	Wake func()

	of          *watched   // nil while it does not watch
	place       int        // among the watchers of its prefix
	after, last message.ID // see Unseen
}

// Rest says that the watcher has all changes. now is the last id of the store.
func (w *Watcher) Rest(now message.ID) {
	if w.of != nil {
		w.last, w.of.seen = 0, now
	}
}

// Unseen says where to look for changes of keys with the prefix. Those since the last call of Rest have ids
// above after, and up to last. If last is 0, there are none.
func (w *Watcher) Unseen() (after, last message.ID) {
	if w.last == 0 && w.of != nil {
		return w.of.seen, 0
	}
	return w.after, w.last
}

// wake tells the watcher of changes with ids above after, and up to last.
func (w *Watcher) wake(after, last message.ID) {
	if w.last == 0 {
		w.after = after
	}
	w.last = max(w.last, last)
	w.Wake()
}

// watchers are those of each durable. They are woken in a fixed order, so that the simulator can
// replay a run.
type watchers map[uint64]*watched

// watched has the watchers of one durable.
type watched struct {
	byPrefix map[string]*audience
	lengths  []int       // of the prefixes, ascending, each once
	prefixes map[int]int // how many have each length
	seen     message.ID  // the watchers were told of the changes up to here; 0 if none of them rests
}

// audience has the watchers of one prefix.
type audience struct {
	list        []*Watcher
	first, last message.ID // scratch: of the changes that concern them
}

// Watch adds a watcher.
func (s *Core) Watch(w *Watcher) {
	if w.of != nil {
		return
	}
	d := s.watchers[w.Durable]
	if d == nil {
		d = &watched{byPrefix: map[string]*audience{}, prefixes: map[int]int{}}
		s.watchers[w.Durable] = d
	}
	a := d.byPrefix[w.Prefix]
	if a == nil {
		a = new(audience)
		d.byPrefix[w.Prefix] = a
		d.count(len(w.Prefix), 1)
	}
	w.of, w.place, w.after, w.last = d, len(a.list), 0, math.MaxUint64
	a.list = append(a.list, w)
}

// Unwatch removes a watcher. It may be called again.
func (s *Core) Unwatch(w *Watcher) {
	d := w.of
	if d == nil || s.watchers[w.Durable] != d {
		return
	}
	a := d.byPrefix[w.Prefix]
	last := len(a.list) - 1
	a.list[w.place], a.list[last].place = a.list[last], w.place
	a.list[last], w.of = nil, nil
	if a.list = a.list[:last]; last > 0 {
		return
	}
	delete(d.byPrefix, w.Prefix)
	if d.count(len(w.Prefix), -1); len(d.byPrefix) == 0 {
		delete(s.watchers, w.Durable)
	}
}

// count adds n to the number of prefixes that have a length.
func (d *watched) count(length, n int) {
	at, there := slices.BinarySearch(d.lengths, length)
	if d.prefixes[length] += n; !there {
		d.lengths = slices.Insert(d.lengths, at, length)
	} else if d.prefixes[length] == 0 {
		d.lengths = slices.Delete(d.lengths, at, at+1)
		delete(d.prefixes, length)
	}
}

// Use notes that a client reads or changes the keys of a durable. So the durable counts as used,
// although it has no subscriber.
func (s *Core) Use(durable uint64) {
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
func (s *Core) usedKeys(dst []uint64) []uint64 {
	for _, id := range sorted(s.watchers) {
		if s.expires(id) {
			dst = append(dst, id)
		}
	}
	dst = append(dst, sorted(s.advancing.keys)...)
	s.advancing.keys = nil
	return dst
}

// keysChanged wakes the watchers of the keys that the last entry has changed in a durable.
func (s *Core) keysChanged(durable uint64) {
	w := s.watchers[durable]
	if w == nil {
		return
	}
	d, ok := s.Machine.Durable(durable)
	if !ok || w.seen == 0 || w.lengths[len(w.lengths)-1] == 0 || d.Forgotten() > w.seen {
		s.watchers.wake(durable)
		return
	}
	var concerned []*audience
	d.EachChange(w.seen, func(v *store.Value) bool {
		for _, n := range w.lengths {
			if n > len(v.Key) {
				break
			}
			if a := w.byPrefix[v.Key[:n]]; a != nil {
				if a.last = v.ID; a.first == 0 {
					a.first, concerned = v.ID, append(concerned, a)
				}
			}
		}
		w.seen = v.ID
		return true
	})
	for _, a := range concerned {
		for _, one := range a.list {
			one.wake(a.first-1, a.last)
		}
		a.first = 0
	}
}

// wake wakes all watchers of a durable. Any key may have changed.
func (w watchers) wake(durable uint64) {
	d := w[durable]
	if d == nil {
		return
	}
	for _, prefix := range sorted(d.byPrefix) {
		for _, one := range d.byPrefix[prefix].list {
			one.wake(d.seen, math.MaxUint64)
		}
	}
	d.seen = 0
}

func (w watchers) wakeAll() {
	for _, durable := range sorted(w) {
		w.wake(durable)
	}
}
