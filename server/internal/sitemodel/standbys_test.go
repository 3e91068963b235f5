package sitemodel

import (
	"math/bits"
	"strings"
	"testing"

	"github.com/perdure/perdure/internal/testtier"
)

// standbys models the promoted site in detail. A log is a string. The active site's first leader
// writes "x", and its second one may replace that by "y". The digit n stands for the beginning
// of era n and one message of that era.
type standbys struct {
	servers, promotions     int
	sync, release, diskLoss bool
	bug                     bug
}

type standby struct {
	log                 string
	commit, heard, view uint8
	empty               bool // it lacks data that it may have acknowledged
	wiped               bool // it has also forgotten its pledges
	admitted            bool // the east has given it a new replica, which has no copy yet
}

// A plan is what a promotion has decided.
type plan struct {
	log                           string
	source, pledged, kept, voters uint8
	begun                         bool
}

type standbysState struct {
	at                                 [5]standby
	plans                              [4]plan // by number
	east                               string
	chosen, confirmed, released, wiped bool
	fault                              string
}

func (standbys) start() standbysState { return standbysState{east: "x"} }

func (m standbys) all() uint8 { return 1<<m.servers - 1 }

func majority(set, of uint8) bool { return 2*bits.OnesCount8(set&of) > bits.OnesCount8(of) }

func (m standbys) where(s *standbysState, ok func(standby) bool) (set uint8) {
	for i := range m.servers {
		if ok(s.at[i]) {
			set |= 1 << i
		}
	}
	return set
}

// term returns the term of a log's last entry.
func term(log string) int {
	if log == "" {
		return 0
	}
	return strings.IndexByte("xy123", log[len(log)-1]) + 1
}

func (m standbys) next(s standbysState, emit func(step, standbysState)) {
	do := func(action string, arg int, change func(*standbysState)) {
		t := s
		change(&t)
		emit(step{action, arg}, t)
	}
	if !s.chosen {
		do("east replaces its tail", 0, func(t *standbysState) { t.east = "y" })
		do("east's voters store", 0, func(t *standbysState) { t.chosen = true })
	}
	if m.release {
		do("release", 0, func(t *standbysState) { t.released = true })
	}
	gate := majority(m.where(&s, func(r standby) bool { return r.heard == 0 && r.log == s.east }), m.all())
	if s.chosen && (gate || !m.sync || s.released || m.bug == "no gate") {
		do("east confirms", 0, func(t *standbysState) { t.confirmed = true })
	}
	for i, r := range s.at[:m.servers] {
		others := m.where(&s, func(r standby) bool { return r.heard == 0 }) == m.all() || m.bug == "excuse without the others"
		if r.wiped && !r.admitted && r.heard == 0 && s.chosen && m.sync && others {
			// The gate counts the lost replica as if it had the entry, which is confirmed with the admission.
			if majority(m.where(&s, func(r standby) bool { return r.heard == 0 && r.log == s.east })|1<<i, m.all()) {
				do("east excuses and admits", i, func(t *standbysState) { t.confirmed, t.at[i].admitted = true, true })
			}
		}
		if r.admitted && r.heard == 0 {
			do("east copies", i, func(t *standbysState) { t.at[i] = standby{log: s.east, commit: 1} })
		}
		if !r.empty && (r.heard == 0 || m.bug == "no era") && (s.chosen || !m.sync || m.bug == "send before the voters store") {
			do("east sends", i, func(t *standbysState) {
				if t.at[i].log = s.east; s.confirmed {
					t.at[i].commit = 1
				}
				if term(r.log) > term("y") {
					t.fault = diverged
				}
			})
		}
		if m.diskLoss && !s.wiped {
			do("lose the disk", i, func(t *standbysState) { t.at[i], t.wiped = standby{empty: true, wiped: true}, true })
		}
	}
	for n := uint8(1); int(n) <= m.promotions; n++ {
		p := s.plans[n]
		if p.pledged == 0 {
			continue
		}
		runs := func(r standby) bool { return r.heard == n && r.view == n }
		commits := majority(m.where(&s, func(r standby) bool { return runs(r) && r.log == p.log }), p.voters)
		for i, r := range s.at[:m.servers] {
			switch pledged := p.pledged>>i&1 == 1; {
			case r.wiped && !commits && (r.view == n || m.bug != "install without a pledge"): // its readmission needs a commit
			case r.view < n && r.heard <= n && (p.begun || pledged && r.heard == n || m.bug == "install without a pledge"):
				do("install", i, func(t *standbysState) {
					me := &t.at[i]
					me.heard, me.view = n, n
					if i == int(p.source) && !r.wiped {
						me.log, me.commit = p.log, uint8(len(p.log))
					} else if p.kept>>i&1 == 0 {
						me.log, me.commit, me.empty = "", 0, true
					}
				})
			case runs(r) && r.log != p.log && m.where(&s, func(l standby) bool { return runs(l) && l.log == p.log }) != 0:
				do("copy", i, func(t *standbysState) {
					if !strings.HasPrefix(p.log, r.log[:r.commit]) {
						t.fault = diverged
					}
					t.at[i] = standby{log: p.log, commit: uint8(len(p.log)), heard: n, view: n}
				})
			}
		}
		if commits {
			do("west confirms", int(n), func(t *standbysState) { t.plans[n].begun = true })
		}
	}
	for set := uint8(1); set <= m.all(); set++ {
		if t, ok := m.promote(s, set); ok {
			emit(step{"pledge and decide", int(set)}, t)
		}
	}
}

// promote lets a set of servers pledge, and decides from their answers.
func (m standbys) promote(s standbysState, set uint8) (standbysState, bool) {
	counted := set & m.where(&s, func(r standby) bool { return !r.empty || m.bug == "count an empty server" })
	if counted != set || !majority(set, m.all()) && m.bug != "promote with a minority" {
		return s, false
	}
	// Servers differ only in their states, so the first promotion takes the first servers.
	if s.plans[1].pledged == 0 && !s.wiped && set&(set+1) != 0 {
		return s, false
	}
	var n uint8
	best, furthest := bits.TrailingZeros8(set), bits.TrailingZeros8(set)
	for i, r := range s.at[:m.servers] {
		if set>>i&1 == 1 {
			n = max(n, r.heard+1)
			if term(r.log) > term(s.at[best].log) {
				best = i
			}
			if r.commit > s.at[furthest].commit {
				furthest = i
			}
		}
	}
	if int(n) > m.promotions {
		return s, false
	}
	if s.plans[n].pledged != 0 {
		s.fault = sameEra
	}
	p := plan{log: s.at[best].log, source: uint8(best), pledged: set, voters: m.all()}
	if !m.sync && term(p.log) <= term("y") && m.bug != "keep a tail in doubt" {
		p.log, p.source = s.at[furthest].log[:s.at[furthest].commit], uint8(furthest)
	}
	for i, r := range s.at[:m.servers] {
		if set>>i&1 == 1 {
			s.at[i].heard = n
			if strings.HasPrefix(p.log, r.log[:r.commit]) || m.bug == "keep every pledged replica" {
				p.kept |= 1 << i
			}
		}
	}
	if m.bug == "only the kept replicas vote" || m.bug == "promote with a minority" {
		p.voters = p.kept
	}
	p.log += string(rune('0' + n))
	s.plans[n] = p
	return s, true
}

func (m standbys) broken(s standbysState) string {
	if s.fault != "" {
		return s.fault
	}
	confirmed := "" // the history that each later era must continue
	if s.confirmed && m.sync && !s.released {
		confirmed = s.east
	}
	decided := false
	for n := uint8(m.promotions); n > 0; n-- {
		if decided && majority(m.where(&s, func(r standby) bool { return r.heard == n && r.view == n }), m.all()) {
			return twoRealms
		}
		decided = decided || s.plans[n].begun
	}
	for _, p := range s.plans {
		if !p.begun {
			continue
		}
		if !strings.HasPrefix(p.log, confirmed) {
			return lost
		}
		if s.confirmed && term(p.log[:1]) <= term("y") && p.log[:1] != s.east {
			return idTwice
		}
		confirmed = p.log
	}
	return ""
}

// settled is true if the newest promotion has finished. It is also true if the bound forbids
// another one, but only after a lost disk: nothing else may prevent the newest one's end.
func (m standbys) settled(s standbysState) bool {
	for n := m.promotions; n > 0; n-- {
		if s.plans[n].pledged != 0 {
			return s.plans[n].begun || s.wiped && n == m.promotions
		}
	}
	return false
}

func TestStandbys(t *testing.T) {
	testtier.Long(t)
	for _, m := range []standbys{
		{servers: 3, promotions: testtier.Size(2, 3), sync: true},
		{servers: 3, promotions: 2},
		{servers: 3, promotions: 2, sync: true, release: true},
		{servers: 3, promotions: 2, sync: true, diskLoss: true},
		{servers: 5, promotions: 1, sync: true},
	} {
		expect(t, m, "")
	}
}

func TestStandbysFindPlantedBugs(t *testing.T) {
	for m, want := range map[standbys]string{
		{servers: 3, promotions: 1, sync: true, bug: "no gate"}:                                     lost,
		{servers: 3, promotions: 1, sync: true, bug: "promote with a minority"}:                     sameEra,
		{servers: 3, promotions: 1, bug: "no era"}:                                                  diverged,
		{servers: 3, promotions: 1, bug: "keep a tail in doubt"}:                                    idTwice,
		{servers: 3, promotions: 1, sync: true, release: true, bug: "send before the voters store"}: idTwice,
		{servers: 3, promotions: 2, bug: "keep every pledged replica"}:                              diverged,
		{servers: 3, promotions: 2, sync: true, diskLoss: true, bug: "count an empty server"}:       sameEra,
		{servers: 3, promotions: 1, sync: true, diskLoss: true, bug: "excuse without the others"}:   sameEra,
		{servers: 3, promotions: 2, sync: true, diskLoss: true, bug: "install without a pledge"}:    twoRealms,
	} {
		expect(t, m, want)
	}
	if testtier.Size(false, true) { // more than a million states
		expect(t, standbys{servers: 5, promotions: 2, sync: true, bug: "only the kept replicas vote"}, lost)
	}
}
