package store

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store/statefile"
)

// adoption describes what a store becomes when a load is committed.
type adoption struct {
	to, from *storeState
	epoch    uint16 // of the ids that it will assign
	counter  uint64
	heirs    []heir
	// replaces says that the store has been used, and that the load may take messages from it. No session of the file
	// continues then. Any used store opens a new epoch, so that the ids which it has assigned never name other messages.
	replaces bool
}

// heir is a durable that takes over the loaded one. If to is nil, a new durable is
// created.
type heir struct{ to, from *durableState }

// loadCommit applies a LoadCommit, either completely or not at all.
func (m *Machine) loadCommit(c *statepb.LoadCommit) Result {
	g := m.loads.staged
	switch {
	case c.Load != 0 && c.Load == m.loads.done:
		return Result{Duplicate: true}
	case g == nil || g.load != c.Load:
		return noLoad(c.Load)
	case g.next != c.Parts:
		return Result{Code: SequenceGap, Last: g.next, Detail: fmt.Sprintf("%d of %d parts have come", g.next, c.Parts)}
	}
	floor := 0
	if m.level >= LevelRestore {
		floor = int(c.Floor)
	}
	plan, r := m.planAdoption(g, floor)
	if r.Code != OK {
		m.unstage(true)
		return r
	}
	now := m.running
	m.extended = m.extended || g.state.extended
	for x := g.state.sessions.first; x != nil; x = x.next {
		now = max(now, g.state.running-x.active)
	}
	m.unstage(false)
	ahead := now - m.running
	// The times change before the stores get their content, because that looks at them.
	if m.running, m.session = now, max(m.session, g.state.session); m.level < LevelSteady {
		m.time = max(m.time, g.state.time)
	}
	for _, s := range m.stores {
		if s.ext != nil { // the time of the other stores continues
			s.ext.clock.touch()
			s.ext.clock.shift -= ahead
		}
	}
	for i := range plan {
		if m.adopt(&plan[i], g); c.Ahead && m.level >= LevelSteady {
			m.delayAll(plan[i].to, g.state.time)
		}
	}
	m.adoptSessions(g, plan, ahead)
	m.keepHistories(g, plan)
	m.touchMeta()
	m.loads.before, m.loads.done, m.loads.resumed = m.loads.done, g.load, false
	m.touchLoads()
	m.events.Replaced = true
	return Result{}
}

// refuse returns the result for a load that does not fit.
func refuse(format string, args ...any) Result {
	return Result{Code: LoadRefused, Detail: fmt.Sprintf(format, args...)}
}

// planAdoption checks the loaded state, and decides which stores and durables take it
// over. Stores that begin a new lineage continue at floor or above it.
func (m *Machine) planAdoption(g *staging, floor int) ([]adoption, Result) {
	if len(g.state.stores) != len(g.targets) {
		return nil, refuse("%d of %d stores have come", len(g.state.stores), len(g.targets))
	}
	if err := g.state.agrees(g.live); err != nil {
		return nil, refuse("%v", err)
	}
	if hash := g.tally.Summary().StateHash; hash != g.hash {
		return nil, refuse("the state hashes to %s, not to %s", hash, g.hash)
	}
	plan := make([]adoption, 0, len(g.targets))
	for i, from := range g.state.stores {
		to, r := m.target(g, i)
		if r.Code != OK {
			return nil, r
		}
		a := adoption{to: to, from: from, epoch: from.epoch, counter: from.counter, replaces: to.newest() != 0 && !m.continues(&g.targets[i], to, from)}
		epoch := to.epochAfterLoad(from.epoch)
		if g.targets[i].history.lineage == 0 {
			epoch = max(epoch, floor)
		}
		switch {
		case epoch > math.MaxUint16:
			return nil, refuse("store %q has no epochs left", to.spec.name)
		case !ascend(g.targets[i].history.forks, from.epoch):
			return nil, refuse("store %q has a fork beyond its epoch %d", from.spec.name, from.epoch)
		case epoch > int(from.epoch):
			a.epoch, a.counter = uint16(epoch), 0
		}
		for _, d := range g.durables[i] {
			o := to.heir(d.name)
			if why := to.misfit(d.name, d.dynamic, d.options.Kind, d.options.Matcher, m.level); why != "" {
				return nil, refuse("%s", why)
			}
			if o == nil && !a.replaces && m.level >= LevelKeepsDurables {
				o = to.namesake(d)
			}
			a.heirs = append(a.heirs, heir{to: o, from: d})
		}
		plan = append(plan, a)
	}
	for x := g.state.sessions.first; x != nil; x = x.next {
		if err := m.unopened(x.id, plan[x.store-1].to); err != nil {
			return nil, refuse("%v", err)
		}
	}
	return plan, Result{}
}

// continues reports whether a loaded store ends where the one ends that it replaces, in the same history.
func (m *Machine) continues(t *target, to, from *storeState) bool {
	return m.level >= LevelLossless && t.history.lineage != 0 && to.newest() == newest(from.last(), t.history.forks)
}

// heir returns the durable of s that takes over a loaded one of the same name, or nil.
// Dynamic durables are deleted with the old content of the store.
func (s *storeState) heir(name string) *durableState {
	if o := s.names[name]; o != nil && !o.dynamic {
		return o
	}
	return nil
}

// namesake returns the dynamic durable of s that is the same as a loaded one, or nil.
func (s *storeState) namesake(loaded *durableState) *durableState {
	o := s.names[loaded.name]
	if o == nil || !o.dynamic || !loaded.dynamic {
		return nil
	}
	if o.options != loaded.options || o.template != loaded.template {
		return nil
	}
	return o
}

// misfit returns why s cannot take a saved durable, or "" if it can.
func (s *storeState) misfit(name string, dynamic bool, kind durable.Kind, matcher string, level Level) string {
	switch o := s.heir(name); {
	case statefile.IsOutlet(name) && !dynamic && kind == durable.KindStandard:
		return "" // its matcher may change, and the load drops it if the definition lacks the link
	case statefile.IsOutlet(name):
		return fmt.Sprintf("durable %q of store %q cannot belong to a link", name, s.spec.name)
	case o == nil && !dynamic:
		return fmt.Sprintf("store %q has no durable %q in its definition", s.spec.name, name)
	case o != nil && (o.options.Kind != kind || !message.SameStored(o.options.Matcher, matcher) && !o.mayRematch(level)):
		return fmt.Sprintf("durable %q of store %q is %v with matcher %q, the saved one is %v with matcher %q",
			name, s.spec.name, o.options.Kind, o.options.Matcher, kind, matcher)
	}
	return ""
}

// adopt moves loaded content into its store. R is that after the load already.
func (m *Machine) adopt(a *adoption, g *staging) {
	s, f := a.to, a.from
	m.empty(s, a.heirs)
	m.storeTrack.Touch(&s.mark, s.id)
	s.epoch, s.counter, s.messages, s.bytes = a.epoch, a.counter, f.messages, f.bytes
	s.noReplays = false
	s.index = f.index
	s.index.move()
	s.ext = f.ext
	undated := f.ext == nil || m.level >= LevelSteady && !f.ext.clock.there
	moveExtensions(s.ext.each)
	if s.ext != nil {
		s.ext.clock.shift += g.state.running - m.running
		m.timed(s) // a file may have times without a clock
	}
	for _, h := range a.heirs {
		d := h.to
		if d == nil {
			m.dynamic++
			d = &durableState{
				id: dynamicBit | m.dynamic, store: s, name: h.from.name, track: &m.durableTrack,
				options: h.from.options, matcher: h.from.matcher, dynamic: true, template: h.from.template,
			}
			m.link(d)
		}
		d.touch()
		if d.inherit(h.from); d.options.Matcher != h.from.options.Matcher {
			d.noteRematch()
		}
		m.events.touch(d)
	}
	for _, d := range m.durablesOf(s) {
		if d.dynamic && d.outlet() { // it has no heir, because its link was deleted
			m.scratch.err = cmp.Or(m.scratch.err, m.dropDurable(d))
			continue
		}
		m.rule(d) // durables that the file lacks may need a clock too
		m.requote(d, quota{}, false)
		d.rerank()
	}
	if g.state.time > m.time { // the next stamp may be lower than those of the file
		m.timed(s)
	}
	if undated && s.ext != nil {
		// The store needs the time, and the file had none. The messages are as old as when they were saved.
		s.ext.clock.lost = []lost{{time: g.state.time - m.now(s)}}
	}
}

// empty deletes the content of s. Its static durables and its heirs stay, with nothing pending.
func (m *Machine) empty(s *storeState, heirs []heir) {
	inherits := map[*durableState]bool{} // for look-ups only
	for _, h := range heirs {
		inherits[h.to] = true
	}
	for _, d := range m.durablesOf(s) {
		m.dropPages(d)
		if d.dynamic && !inherits[d] {
			m.unlink(d)
			continue
		}
		d.touch()
		d.pending, d.counts, d.marks = durable.Pending{}, durable.Counts{}, durable.Marks{}
		d.watermark, d.handing, d.matched, d.acked, d.ext, d.due = 0, false, 0, 0, nil, nil
	}
	m.dropContent(s)
}

// move gives x to another owner, for which all its pages are new.
func (x *index) move() {
	x.track = durable.Tracker{}
	for _, p := range x.pages {
		p.mark = durable.Mark{}
		x.track.Touch(&p.mark, p.number)
	}
}

// adoptSessions merges the loaded sessions with the existing ones, in the order of
// their last use. R has advanced by ahead, and all idle times stay as they were. If a
// copy of a store is loaded beside it, a session that is open for the original stays
// there.
func (m *Machine) adoptSessions(g *staging, plan []adoption, ahead int64) {
	l := &m.sessions
	var all []*session
	for x := l.first; x != nil; x = x.next {
		x.active += ahead
		all = append(all, x)
	}
	for x := g.state.sessions.first; x != nil; x = x.next {
		a := &plan[x.store-1]
		if a.replaces || l.byID[x.id] != nil {
			continue
		}
		moved := *x
		moved.mark, moved.store = durable.Mark{}, a.to.id
		moved.active = m.running - (g.state.running - x.active)
		all = append(all, &moved)
		l.byID[moved.id] = &moved
	}
	slices.SortStableFunc(all, func(a, b *session) int { return cmp.Compare(a.active, b.active) })
	l.first, l.last = nil, nil
	for _, x := range all {
		m.used++
		x.used = m.used
		l.push(x)
		l.track.Touch(&x.mark, x.id)
	}
	for len(l.byID) > l.most {
		l.remove(l.first)
	}
}
