package sitemodel

import (
	"testing"

	"github.com/perdure/perdure/internal/testtier"
)

// pair models two sites of one server each. Site 0 begins as the active one. A set of sites is a
// set of bits. The bounds count the commands of operators.
type pair struct {
	sync                           bool
	switches, releases, promotions uint8
	bug                            bug
}

// An entry has the membership that holds from it on, and perhaps the one message of its writer.
type entry struct{ voter, gate, floor, message uint8 }

type history struct {
	log         [12]entry
	len, commit uint8
}

func (h *history) last() entry    { return h.log[h.len-1] }
func (h *history) applied() entry { return h.log[h.commit-1] }
func (h *history) add(e entry)    { h.log[h.len], h.len = e, h.len+1 }

// messages returns the set of the messages in the log.
func (h *history) messages() (set uint8) {
	for _, e := range h.log {
		set |= e.message
	}
	return set
}

type view struct {
	pair                  [2]uint8
	revision, active, era uint8
	switching, beginning  bool
}

type site struct {
	history
	view          view
	heard         [2]uint8
	waits, opened bool  // for a voucher after a start; the gate, in memory
	aside         uint8 // messages in the copies that it has set aside
}

type pairState struct {
	at                             [2]site
	switches, releases, promotions uint8
	published, confirmed           uint8
	ids                            [3][2]uint8 // floor and position of each confirmed message
}

func (m pair) start() (s pairState) {
	for i := range s.at {
		s.at[i].add(entry{})
		s.at[i].commit = 1
		if m.sync {
			s.at[i].log[0].gate = 2
		}
	}
	return s
}

func (r *site) runs() bool { return r.heard == r.view.pair && !r.waits }

func (s *pairState) leads(i uint8) bool { return s.at[i].runs() && s.at[i].applied().voter == i }

func (s *pairState) linked() bool {
	return s.at[0].runs() && s.at[1].runs() && s.at[0].view.era == s.at[1].view.era
}

// alone reports whether a site commits without the other one.
func (m pair) alone(s *pairState, i uint8) bool {
	r := &s.at[i]
	gate := r.last().gate
	if m.bug == "gate of the applied state" {
		gate = r.applied().gate
	}
	return s.leads(i) && r.last().voter == i && (gate&^(1<<i) == 0 || r.opened || m.bug == "no gate")
}

func (m pair) next(s pairState, emit func(step, pairState)) {
	for i := range uint8(2) {
		me, other := s.at[i], s.at[1-i]
		var t pairState
		do := func(action string, change func(me, other *site)) {
			t = s
			change(&t.at[i], &t.at[1-i])
			emit(step{action, int(i)}, t)
		}
		do("restart", func(me, _ *site) { me.waits, me.opened = true, false })
		do("hear", func(me, other *site) {
			me.heard, me.waits = [2]uint8{max(me.heard[0], other.heard[0]), max(me.heard[1], other.heard[1])}, false
		})
		if other.view.pair == me.heard && (me.view.pair != me.heard || other.view.revision > me.view.revision) {
			do("fetch the view", func(me, other *site) {
				if me.view.era != other.view.era { // it returns with a new replica
					me.aside, me.history, me.opened = me.aside|me.messages(), other.history, false
				}
				me.view = other.view
			})
		}
		if s.promotions < m.promotions {
			if t, ok := m.promote(s, i); ok {
				emit(step{"promote", int(i)}, t)
			}
		}
		if s.linked() && other.log == me.log && other.commit < me.commit {
			do("tell the commit", func(me, other *site) { other.commit = me.commit })
		}
		if !s.leads(i) {
			continue
		}
		e := me.last()
		e.message = 0
		if s.published>>i&1 == 0 && e.voter == i {
			do("publish", func(me, _ *site) {
				t.published |= 1 << i
				me.add(entry{e.voter, e.gate, e.floor, 1 << i})
			})
		}
		if s.linked() && other.len <= me.len {
			do("send", func(me, other *site) { other.history = me.history })
		}
		if m.alone(&s, i) || s.linked() && other.log == me.log {
			do("commit", func(me, _ *site) {
				for ; me.commit < me.len; me.commit++ {
					if e := me.log[me.commit]; e.message != 0 {
						t.confirmed, t.ids[e.message] = t.confirmed|e.message, [2]uint8{e.floor, me.commit}
					}
				}
			})
		}
		if s.releases < m.releases {
			do("release", func(me, _ *site) { t.releases, me.opened = t.releases+1, true })
		}
		if me.view.beginning {
			do("Begun", func(me, _ *site) { me.view.beginning, me.view.revision = false, me.view.revision+1 })
		} else if s.switches < m.switches && !me.view.switching && me.view.active == i {
			do("Switch", func(me, _ *site) {
				t.switches++
				me.view.active, me.view.switching = 1-i, true
				me.view.revision++
			})
		}
		if me.commit < me.len {
			continue
		}
		log := func(action string, voter, gate uint8) {
			do(action, func(me, _ *site) {
				me.add(entry{voter: voter, gate: gate, floor: e.floor})
				me.opened = false
			})
		}
		switch standby := uint8(1) << (1 - i); {
		case me.opened:
			log("open the gate", i, 0)
		case me.view.active != i && other.view == me.view:
			if m.sync && e.gate != 3 {
				log("widen the gate", i, 3)
			} else {
				log("move the vote", 1-i, e.gate)
			}
		case me.view.active != i: // it waits for the other site's view
		case m.sync && e.gate != standby:
			if s.linked() && (!me.view.beginning || m.bug == "close the gate before Begun") {
				log("close the gate", i, standby)
			}
		case me.view.switching:
			do("Resized", func(me, _ *site) { me.view.switching, me.view.revision = false, me.view.revision+1 })
		}
	}
}

// promote is a whole promotion but for Begun. It fails where the command needs --release.
func (m pair) promote(s pairState, i uint8) (pairState, bool) {
	me := &s.at[i]
	n := max(me.heard[0], me.heard[1]) + 1
	if n%2 == i {
		n++
	}
	overrules := me.heard[1-i] > me.view.pair[1-i] && m.bug != "overrule a promotion unasked"
	if me.view.active != i || me.view.switching || me.view.beginning || overrules {
		gate := me.last().gate
		right := gate == 1<<i || me.view.active == i && me.view.beginning || gate == 3 && m.bug == "promote through a joint gate"
		if m.sync && (!right || overrules) {
			if s.releases == m.releases {
				return s, false
			}
			s.releases++
		}
		if gate>>i&1 == 0 && me.last().voter != i {
			clear(me.log[me.commit:])
			me.len = me.commit
		}
		e := entry{voter: i, floor: n}
		if m.bug == "no Fork" {
			e.floor = me.last().floor
		}
		me.add(e)
		me.commit, me.opened = me.len, false
		me.view = view{active: i, era: n, beginning: true}
	}
	s.promotions++
	me.heard[i], me.waits = n, false
	me.view.pair = me.heard
	return s, true
}

// position returns the id of a confirmed message. Entries of the membership take no id.
func (s *pairState) position(message uint8) [2]uint8 {
	id := [2]uint8{s.ids[message][0], 0}
	for _, r := range s.at {
		if at := s.ids[message][1]; r.log[at].message == message {
			for _, e := range r.log[:at] {
				id[1] = max(id[1], min(e.message, 1))
			}
			return id
		}
	}
	return [2]uint8{id[0], 2 + message} // it is set aside; earlier states had it in a log
}

func (m pair) broken(s pairState) string {
	if s.confirmed == 3 && s.position(1) == s.position(2) {
		return idTwice
	}
	safe := m.sync && s.releases == 0
	if safe && m.alone(&s, 0) && m.alone(&s, 1) {
		return twoSites
	}
	var held uint8
	for i := range uint8(2) {
		held |= s.at[i].messages() | s.at[i].aside
		if safe && m.alone(&s, i) && s.confirmed&^s.at[i].messages() != 0 {
			return lost
		}
	}
	if s.confirmed&^held != 0 {
		return lost
	}
	return ""
}

// settled is true if both sites follow one leader. It is also true in a conflict, because the
// bound may forbid the promotion that ends it.
func (m pair) settled(s pairState) bool {
	a, b := s.at[0].view, s.at[1].view
	conflict := a.pair[0] > b.pair[0] && a.pair[1] < b.pair[1]
	return conflict || a == b && !a.switching && !a.beginning && s.linked() && s.leads(a.active) && s.at[0].history == s.at[1].history
}

func TestPair(t *testing.T) {
	testtier.Long(t)
	for _, m := range []pair{
		{sync: true, switches: 1, promotions: 2},
		{sync: true, promotions: 3},
		{sync: true, switches: testtier.Size[uint8](0, 1), releases: 1, promotions: 1},
		{switches: 1, promotions: 2},
	} {
		expect(t, m, "")
	}
}

func TestPairFindsPlantedBugs(t *testing.T) {
	for m, want := range map[pair]string{
		{sync: true, promotions: 1, bug: "no gate"}:                                   twoSites,
		{promotions: 1, bug: "no Fork"}:                                               idTwice,
		{sync: true, promotions: 2, bug: "gate of the applied state"}:                 twoSites,
		{sync: true, promotions: 3, bug: "overrule a promotion unasked"}:              lost,
		{sync: true, promotions: 3, bug: "close the gate before Begun"}:               twoSites,
		{sync: true, switches: 1, promotions: 2, bug: "promote through a joint gate"}: twoSites,
	} {
		expect(t, m, want)
	}
}
