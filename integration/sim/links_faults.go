package sim

import (
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/store"
)

// lateness is the most by which a command arrives late, and the longest time for which a deposed leader sends.
const lateness = second

// wanFaults are the faults of the workload Links, with their chances in a step. Each concerns one store.
var wanFaults = [...]struct {
	name string
	odds float64
	do   func(*wan, *site)
}{
	{"hang up", 0.02, func(x *wan, s *site) { x.hangUp(s.home) }},
	{"elect", 0.005, func(_ *wan, s *site) { s.home.elect() }},
	{"cut", 0.003, func(x *wan, _ *site) { x.cutFor(x.draw(second)) }},
	{"long cut", 0.001, (*wan).cutForHours},
	{"compact", 0.01, func(_ *wan, s *site) { s.home.compact() }},
	{"suspend", 0.002, (*wan).suspendFor},
	{"read-only", 0.002, (*wan).closeFor},
	{"purge", 0.0005, (*wan).purge},
	{"relink", 0.0005, (*wan).relink},
	{"move", 0.002, (*wan).move},
	{"restore", 0.006, (*wan).restore},
	{"make again", 0.0005, func(x *wan, s *site) { x.relocate(s, nil) }},
	{"form again", 0.002, (*wan).formAgain},
}

// cutFor ends all streams, and lets none begin for a time.
func (x *wan) cutFor(d int64) {
	x.cutUntil = max(x.cutUntil, x.now+d)
	for _, s := range x.sites {
		x.hangUp(s.home)
	}
}

// cutForHours cuts the network for two hours, just when a batch of a store has arrived and its answer has not.
func (x *wan) cutForHours(s *site) {
	count := func() (n int) {
		for _, to := range x.sites {
			if to != s {
				n += len(to.line)
			}
		}
		return n
	}
	x.publish(s)
	before := count()
	for i := 0; i < 100 && count() == before; i++ {
		x.pass(ms / 2)
	}
	if count() > before {
		x.seen.hit(LinkCutForHours)
	}
	x.cutFor(7200 * second)
	for range 4 {
		x.pass(1800 * second)
		x.publish(x.anySite())
	}
}

func (x *wan) suspendFor(s *site) {
	c := s.home
	c.must(store.AppendSuspend(nil, 0))
	x.after(x.draw(lateness), func() {
		if !c.ended {
			c.must(store.AppendResume(nil))
		}
	})
}

// closeFor makes a store read-only for a time.
func (x *wan) closeFor(s *site) {
	c := s.home
	c.apply(store.AppendAccess(nil, &statepb.Access{Revision: x.nextID(), ReadOnly: []*statepb.ReadOnlyStore{{Store: s.id}}}))
	x.after(x.draw(lateness), func() {
		if !c.ended {
			c.apply(store.AppendAccess(nil, &statepb.Access{Revision: x.nextID()}))
		}
	})
}

func (x *wan) purge(s *site) {
	s.home.must(store.AppendResume(nil))
	s.home.must(store.AppendPurge(nil, &statepb.Purge{Store: s.id}))
	x.excuse(s)
}

// relink deletes the links that leave a store, and makes them again.
func (x *wan) relink(s *site) {
	s.home.must(store.AppendResume(nil))
	s.home.must(s.home.definition(s))
	s.home.define()
	x.excuse(s)
}

func (x *wan) move(s *site) {
	s.home.must(store.AppendSeal(nil, s.id, x.nextID()))
	x.relocate(s, s.home.save(s.home.m, s))
	x.seen.hit(LinkedStoreMoved)
}

// restore makes a backup, or loads one. A used store continues in a higher epoch. A new one assigns ids again.
func (x *wan) restore(s *site) {
	if len(s.backups) == 0 || x.chance(0.3) {
		s.backups = append(s.backups, s.home.save(s.home.m, s))
	} else if b := s.backups[x.rng.IntN(len(s.backups))]; x.chance(0.3) {
		s.home.load(s, b)
	} else {
		x.relocate(s, b)
	}
}

// relocate deletes a store, and makes it again under another id, in any cluster. It loads b, unless that is nil.
func (x *wan) relocate(s *site, b *siteBackup) {
	old := s.home
	if s.home = x.anySite().home; s.home == old || x.chance(0.5) {
		s.home = x.newCluster()
	}
	s.id = x.nextID()
	old.define()
	x.hangUp(old)
	if s.home.define(); b == nil {
		x.rewrite(s, nil)
	} else {
		s.home.load(s, b)
	}
}

// formAgain lets a cluster lose its last entries. Some entries before them are doubted, and their messages get new ids.
func (x *wan) formAgain(at *site) {
	old, m := at.home, store.New()
	kept := len(old.log) - x.rng.IntN(60)
	var replaced []logged
	if x.chance(0.3) {
		kept, replaced = len(old.log), x.replaceEntries(at)
	}
	if kept < old.stable {
		kept, replaced = old.stable, nil
	}
	best := &siteCluster{x: x, log: slices.Concat(old.log[:kept], replaced)} // the replica that is left
	sure := max(old.stable, kept-x.rng.IntN(2)*x.rng.IntN(30))
	m.ExpectDoubt()
	for i := range sure {
		old.replay(m, uint64(i+1))
	}
	sites := slices.DeleteFunc(slices.Clone(x.sites), func(s *site) bool { return s.home != old })
	for _, s := range sites {
		x.rewrite(s, slices.DeleteFunc(slices.Clone(s.line), func(a arrival) bool { return a.index > uint64(sure) }))
	}
	floor := 8 * x.nextID()
	m.Doubt(store.Place{}, func(uint64) int { return int(floor) })
	for i := sure; i < len(best.log); i++ {
		x.learn(best, uint64(i+1), best.log[i].command, best.replay(m, uint64(i+1)))
	}
	m.EndDoubt()
	old.ended = true
	old.depose()
	c, fork := x.newCluster(), &statepb.Fork{}
	for _, s := range sites {
		s.home, fork.Floors = c, append(fork.Floors, &statepb.EpochFloor{Store: s.id, Epoch: uint32(floor + store.EpochGap)})
	}
	fork.Definition = c.definition(nil)
	c.must(store.AppendFork(nil, fork))
	for _, s := range sites {
		c.load(s, best.save(m, s))
	}
	c.staff()
}

// replaceEntries returns entries that the leader of a store never commits. The next leader gives their ids to other
// messages, which may cross.
func (x *wan) replaceEntries(s *site) (entries []logged) {
	for _, command := range slices.Concat(x.publication(s), x.publication(s)) {
		entries = append(entries, logged{s.home.term, wallStart + x.now, command})
	}
	s.home.elect()
	x.publish(s)
	x.pass(x.draw(300 * ms))
	return entries
}
