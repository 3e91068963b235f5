package store

import (
	"cmp"
	"fmt"
	"slices"
)

// While pages are loaded, a durable or store may first be mentioned by a page that it
// owns. It then waits in byID or stores for its own page. Loaded recognises those
// without such a page by their empty names.

func (m *Machine) loading(id uint64) *durableState {
	d := m.byID[id]
	if d == nil {
		d = &durableState{id: id, track: &m.durableTrack}
		m.byID[id] = d
		m.durables = append(m.durables, d)
	}
	return d
}

func (m *Machine) loadMeta(value []byte) error {
	m.metaTrack.Loaded(&m.metaMark, 0)
	return m.meta.decode(value)
}

func (m *Machine) loadStore(id uint64, value []byte) error {
	s := m.ensureStore(id)
	m.storeTrack.Loaded(&s.mark, id)
	return s.decode(value)
}

func (m *Machine) loadDurable(id uint64, value []byte) error {
	d := m.loading(id)
	m.durableTrack.Loaded(&d.pageMark, id)
	store, err := d.decode(value)
	if err != nil {
		return err
	}
	d.store = m.ensureStore(store)
	return nil
}

func (m *Machine) loadSession(id uint64, value []byte) error {
	x := &session{id: id}
	if m.sessions.byID[id] != nil {
		return fmt.Errorf("session is there twice")
	}
	m.sessions.byID[id] = x
	m.sessions.track.Loaded(&x.mark, id)
	m.sessions.loaded = append(m.sessions.loaded, x)
	return x.decode(value)
}

func (x *index) load(number uint64, value []byte) error {
	p, err := loadPage(number, value)
	if err != nil {
		return err
	}
	x.pages = append(x.pages, p)
	x.track.Loaded(&p.mark, number)
	return nil
}

// Loaded ends loading. It checks that the pages fit together, and rebuilds what is not
// saved. applied is the entry at which the pages were taken.
func (m *Machine) Loaded(applied uint64) error {
	if m.original != nil {
		if err := m.original.Loaded(applied); err != nil {
			return err
		}
	}
	defer m.entries.loaded()
	m.applied = applied
	if err := m.loaded(applied, &m.entries, true); err != nil {
		return err
	}
	m.loadedLimits()
	if g := m.loads.staged; g != nil {
		if g.load == 0 {
			return fmt.Errorf("%w: there are pages of a load that is not there", ErrState)
		}
		if err := g.state.loaded(applied, &m.entries, false); err != nil {
			return fmt.Errorf("load %016x: %w", g.load, err)
		}
		if err := g.loaded(); err != nil {
			return fmt.Errorf("%w: load %016x: %w", ErrState, g.load, err)
		}
	}
	return nil
}

// loaded checks the loaded pages of m, but not those of a staged load. If lives is not
// nil, it counts the needed entries there. whole is false if m is a saved state of
// which only a part has arrived.
func (m *Machine) loaded(applied uint64, lives *entries, whole bool) error {
	if err := m.loadedChores(lives); err != nil {
		return err
	}
	live := make([]uint64, len(m.stores))
	for i, s := range m.stores {
		if s.spec.name == "" {
			return fmt.Errorf("%w: store %d has pages but is not there", ErrState, s.id)
		}
		if s.sealed != 0 {
			m.seals++
		}
		var err error
		if live[i], err = m.loadedIndex(s, applied, lives); err != nil {
			return err
		}
	}
	if err := m.loadedDurables(); err != nil {
		return err
	}
	if err := m.loadedSessions(); err != nil || !whole {
		return err
	}
	if err := m.agrees(live); err != nil {
		return fmt.Errorf("%w: %w", ErrState, err)
	}
	return nil
}

// agrees checks that the pending messages of the durables match their counters and the
// indexes of the stores.
func (m *Machine) agrees(live []uint64) error {
	pairs := make([]uint64, len(m.stores))
	for _, c := range m.chores.list {
		if c.kind == choreRelease {
			i, _ := findStore(m.stores, c.store)
			pairs[i] += c.ids.Len()
		}
	}
	for _, d := range m.durables {
		if d.matched < d.acked || d.matched-d.acked != d.pending.Len() {
			return fmt.Errorf("durable %q wanted %d messages, %d were settled, %v", d.name, d.matched, d.acked, &d.pending)
		}
		if m.outline == nil && !d.agreesOnKeys() { // an outline has checkKeys
			return fmt.Errorf("durable %q: its keys and its messages differ, %v", d.name, &d.pending)
		}
		if err := d.checkSets(); err != nil {
			return fmt.Errorf("durable %q: %w", d.name, err)
		}
		i, _ := findStore(m.stores, d.store.id)
		if pairs[i] += d.pending.Len(); pairs[i] < d.pending.Len() {
			return fmt.Errorf("store %q: more messages are pending than can be, %v in durable %q", d.store.spec.name, &d.pending, d.name)
		}
	}
	for i, s := range m.stores {
		if pairs[i] != live[i] {
			return fmt.Errorf("store %q: %d messages are pending, the index knows %d", s.spec.name, pairs[i], live[i])
		}
	}
	return nil
}

// loadedDurables links the durables.
func (m *Machine) loadedDurables() error {
	loaded := m.durables
	m.durables = nil
	slices.SortFunc(loaded, func(a, b *durableState) int { return cmp.Compare(a.id, b.id) })
	for _, d := range loaded {
		if d.name == "" || d.store == nil || d.store.names[d.name] != nil {
			return fmt.Errorf("%w: durable %d %q has pages but is not there, or its name is used twice", ErrState, d.id, d.name)
		}
		if err := d.pending.Loaded(); err != nil {
			return fmt.Errorf("%w: durable %q: %w", ErrState, d.name, err)
		}
		if d.pending.Last() > d.store.last() {
			return fmt.Errorf("%w: durable %q: %v, the last id is %v", ErrState, d.name, &d.pending, d.store.last())
		}
		m.link(d)
	}
	return nil
}

// loadedIndex puts the pages of the index of s in order, and adds up what they say. It returns how many
// pairs of a durable and a message are pending.
func (m *Machine) loadedIndex(s *storeState, applied uint64, lives *entries) (live uint64, err error) {
	slices.SortFunc(s.index.pages, func(a, b *indexPage) int { return cmp.Compare(a.number, b.number) })
	var newest uint64
	var before *indexPage
	err = m.eachIndexPage(s, func(p *indexPage, list []batch) error {
		if before != nil && (before.number == p.number || before.last >= p.head()) || p.number > s.index.next/pageBatches || p.last > s.last() {
			return fmt.Errorf("%w: store %q: index page %d does not fit the others", ErrState, s.spec.name, p.number)
		}
		before = p
		for i := range list {
			b := &list[i]
			messages, bytes := b.usage()
			s.messages += messages
			s.bytes += bytes
			live += b.live
			newest = max(newest, b.entry)
			if lives != nil {
				lives.load(b)
			}
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	if newest > applied {
		return 0, fmt.Errorf("%w: the index of store %q knows entry %d, only %d are applied", ErrState, s.spec.name, newest, applied)
	}
	return live, nil
}

// loadedSessions puts the sessions in the order of their last use.
func (m *Machine) loadedSessions() error {
	l := m.sessions.loaded
	m.sessions.loaded = nil
	slices.SortFunc(l, func(a, b *session) int { return cmp.Compare(a.used, b.used) })
	for i, x := range l {
		if x.used > m.used || x.active > m.running || x.id > m.session || i > 0 && l[i-1].used == x.used || m.store(x.store) == nil {
			return fmt.Errorf("%w: session %d does not fit the others", ErrState, x.id)
		}
		m.sessions.push(x)
	}
	return nil
}
