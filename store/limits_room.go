package store

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message"
)

// From [LevelRoom] on, the machine decides first whether a whole command fits, and changes nothing
// until then. A command fits if each store ends within its limits, or does not grow.

// volume is a number of accounted messages, and their bytes.
type volume struct{ messages, bytes uint64 }

func (v volume) plus(o volume) volume { return volume{v.messages + o.messages, v.bytes + o.bytes} }

// minus stops at 0.
func (v volume) minus(o volume) volume {
	return volume{v.messages - min(v.messages, o.messages), v.bytes - min(v.bytes, o.bytes)}
}

// within reports whether v keeps to limits, in which 0 is none.
func (v volume) within(limits volume) bool {
	return (limits.messages == 0 || v.messages <= limits.messages) && (limits.bytes == 0 || v.bytes <= limits.bytes)
}

func (s *storeState) held() volume   { return volume{s.messages, s.bytes} }
func (s *storeState) limits() volume { return volume{s.spec.messageLimit, s.spec.byteLimit} }

// limitsFor returns the limits that concern a command by which the store grows so much.
func (s *storeState) limitsFor(growth volume) volume {
	limits := s.limits()
	if growth.messages == 0 {
		limits.messages = 0
	}
	if growth.bytes == 0 {
		limits.bytes = 0
	}
	return limits
}

// without returns what b would count for if so many of its pairs were gone.
func (b batch) without(pairs uint64) volume {
	b.live -= min(b.live, pairs)
	messages, bytes := b.usage()
	return volume{messages, bytes}
}

// roomPlan is what a command would do to one store.
type roomPlan struct {
	s       *storeState
	fresh   []batch              // that the command stores
	keys    map[plannedKey]int   // position in fresh of the key's newest message; -1: deleted. For look-ups only
	leaves  []departure          // may overlap, and may have messages that are not pending
	losses  map[message.ID]*loss // by the first id of the batch; for look-ups only
	giveUp  []Range              // retained batches that make room
	shrinks bool                 // the store stays beyond its limits, and a chore must give up more
	growth  volume               // decide sets it
}

type plannedKey struct {
	d   *durableState
	key string
}

// departure names stored messages that leave a durable.
type departure struct {
	d *durableState
	Range
}

// loss counts the pairs that a stored batch loses.
type loss struct{ pairs, retained uint64 }

// post adds a batch whose matches are in scratch.
func (p *roomPlan) post(x *scratch, count, bytes int, pairs uint64) {
	p.fresh = append(p.fresh, batch{live: pairs, count: uint32(count), bytes: uint32(bytes)})
	for _, d := range x.keyed {
		if d.scratch.count == 0 {
			continue
		}
		for _, c := range d.ext.table.next {
			p.replace(plannedKey{d, c.key}, c.old.entry, len(p.fresh)-1)
		}
	}
}

// replace frees the newest message of a key. stored is the key's entry before the command.
func (p *roomPlan) replace(k plannedKey, stored entry, by int) {
	switch at, planned := p.keys[k]; {
	case planned && at >= 0:
		p.fresh[at].live--
	case !planned && stored.present():
		p.leaves = append(p.leaves, departure{k.d, Range{stored.id, stored.id}})
	}
	if p.keys == nil {
		p.keys = map[plannedKey]int{}
	}
	p.keys[k] = by
}

// remove adds what Machine.removeKeys does.
func (p *roomPlan) remove(target *durableState, keys []string) {
	for _, d := range target.sharers() {
		if d.rules.GetKey() != target.rules.GetKey() {
			continue
		}
		for _, key := range keys {
			p.replace(plannedKey{d, key}, Durable{d}.table().get(key), -1)
		}
	}
}

// free fills losses. It returns by how much the store shrinks, and the most by which the messages
// shrink that its durables want.
func (p *roomPlan) free() (freed, unwanted volume) {
	slices.SortFunc(p.leaves, func(a, b departure) int { return cmp.Or(cmp.Compare(a.d.id, b.d.id), cmp.Compare(a.First, b.First)) })
	p.losses = map[message.ID]*loss{}
	var done departure // the last one that was counted
	for _, l := range p.leaves {
		if l.d == done.d {
			if l.Last <= done.Last {
				continue
			}
			l.First = max(l.First, done.Last+1)
		}
		done = l
		l.d.pending.Runs(l.First, l.Last, func(id message.ID, n uint64) bool {
			for end := id + message.ID(n); id < end; {
				b, ok := p.s.index.get(id)
				if !ok {
					return false // remove reports such damage
				}
				k, x := uint64(min(end, b.last()+1)-id), p.losses[b.first]
				if x == nil {
					x = new(loss)
					p.losses[b.first] = x
				}
				freed = freed.plus(b.without(x.pairs).minus(b.without(x.pairs + k)))
				if x.pairs += k; l.d.retains() {
					x.retained += k
				} else {
					unwanted = unwanted.plus(volume{k, k * b.share()})
					p.s.spare.again = append(p.s.spare.again, Range{id, id})
				}
				id += message.ID(k)
			}
			return true
		})
	}
	return freed, unwanted
}

// decide returns why the store has no room for p. If it returns "", p.giveUp makes the room.
func (m *Machine) decide(p *roomPlan) string {
	s := p.s
	var more volume
	for _, b := range p.fresh {
		more = more.plus(b.without(0))
	}
	freed, unwanted := p.free()
	defer s.spare.tidy()
	growth := more.minus(freed)
	p.growth = growth
	why := m.passes(s, growth)
	switch {
	case why != "" && m.freesRoom(s):
		p.shrinks = m.mayOverdraw(s, growth)
		if p.shrinks {
			return ""
		}
		return why + stillFreeing
	case why == "":
		return ""
	case !m.mayGiveUp(s):
		return why + m.keptPromise(s)
	}
	limits, large := s.limitsFor(growth), m.large(s)
	beyond := large && !s.held().within(limits)
	if beyond && !(volume{messages: s.longestBacklog()}).minus(unwanted).plus(more).within(limits) {
		return why
	}
	if !beyond && !s.spare.wanted.minus(unwanted).plus(more).within(limits) {
		return why
	}
	shrunk := func(after volume) bool { return beyond && after.plus(growth).within(s.held()) }
	// The store gives up a little more than it must, so that the next batches need not search again.
	slack, e := volume{limits.messages / 64, limits.bytes / 64}, m.piece()
	after := m.choose(p, s.held().minus(freed).plus(more), &e, func(after volume) bool {
		return after.plus(slack).within(limits) || shrunk(after) || large && !e.left() && after.within(limits)
	})
	if !after.within(limits) && !shrunk(after) {
		s.spare.wanted = after.minus(more)
		return why
	}
	if m.overtakesReplay(p) {
		p.giveUp = nil
		if m.mayOverdraw(s, growth) { // a later publish gives them up
			return ""
		}
		return why + "; a replay is reading its oldest messages, so try again in a few seconds"
	}
	p.shrinks = !after.within(limits)
	return ""
}

// keptPromise returns the end of the refusal of a store whose retention does not give way, or "" for other stores.
func (m *Machine) keptPromise(s *storeState) string {
	all := m.retained(s)
	if all == nil || !all.rules.GetDiscardRefuse() {
		return ""
	}
	return fmt.Sprintf("; its retention keeps every message for %s, so raise the store's limit, or give the retention discard: oldest to drop old messages early",
		usertext.Duration(time.Duration(all.rules.MessageTtl)))
}

// choose adds retained batches to p.giveUp, the oldest first, until that is enough. after is what the store would hold
// with them, and the result is what it would hold without them.
func (m *Machine) choose(p *roomPlan, after volume, e *effort, enough func(after volume) bool) volume {
	s, all, large := p.s, m.retained(p.s), m.large(p.s)
	s.spare.search(&s.index, p.skipper(all), func(b batch) (bool, bool) {
		x := cmp.Or(p.losses[b.first], &loss{})
		gain := b.without(x.pairs).minus(b.without(x.pairs + all.pending.Count(b.first, b.last()) - x.retained))
		if gain.messages == 0 {
			// Replicas differ in which of these batches they visit. So none of them may end the search.
			return x.retained > 0, false
		}
		if n := len(p.giveUp); large && n > 0 && p.giveUp[n-1].Last+1 == b.first {
			p.giveUp[n-1].Last = b.last()
		} else {
			p.giveUp = append(p.giveUp, Range{b.first, b.last()})
		}
		e.visit(&s.index, Range{b.first, b.last()}, searchWork)
		after = after.minus(gain)
		return true, enough(after)
	})
	return after
}

// giveUp removes the retained messages that a plan has chosen.
func (m *Machine) giveUp(p *roomPlan) error {
	if p.shrinks && !m.chores.in(p.s, choreShrink) {
		m.chores.add(&chore{kind: choreShrink, owner: p.s.id, store: p.s.id})
	}
	for _, r := range p.giveUp {
		if _, err := m.drop(m.retained(p.s), r.First, r.Last, Discarded); err != nil {
			return err
		}
	}
	return nil
}

// roomForBatch makes room for a batch whose matches are in scratch, or returns why there is none.
func (m *Machine) roomForBatch(s *storeState, count, bytes int, pairs uint64) string {
	stored := min(uint64(count), pairs)
	size := stored * share(uint64(bytes), uint64(count))
	if m.level < LevelRoom {
		if why := m.full(s, stored, size); why != "" && !m.makeRoom(s, stored, size) {
			return why
		}
		return ""
	}
	if m.passes(s, volume{stored, size}) == "" {
		return ""
	}
	p := &roomPlan{s: s}
	p.post(&m.scratch, count, bytes, pairs)
	why := m.decide(p)
	if why == "" {
		m.scratch.err = cmp.Or(m.scratch.err, m.giveUp(p))
	}
	return why
}

// planRoom returns a plan for each store with limits to which t posts, or why one has no room. All
// else about t must be possible.
func (m *Machine) planRoom(t *transaction) (plans []*roomPlan, why string) {
	of := map[*storeState]*roomPlan{} // for look-ups only
	for i, post := range t.Posts {
		s := m.store(post.Store)
		b, err := message.OpenBatch(t.batches[i])
		if s == nil || err != nil || s.limits() == (volume{}) {
			continue
		}
		if of[s] == nil {
			of[s] = &roomPlan{s: s}
			plans = append(plans, of[s])
		}
		of[s].post(&m.scratch, b.Count(), len(t.batches[i]), m.wants(s, b, s.last()+1, m.posting(t, post)))
		m.forgetMatches()
	}
	for _, c := range t.Removes {
		if d := m.byID[c.Durable]; d != nil && of[d.store] != nil && m.lostDeletion(c) == 0 {
			of[d.store].remove(d, c.Keys)
		}
	}
	for _, c := range t.Settles {
		if d := m.byID[c.Durable]; d != nil && of[d.store] != nil {
			for _, r := range rangesOf(c) {
				of[d.store].leaves = append(of[d.store].leaves, departure{d, r})
			}
		}
	}
	for _, p := range plans {
		decide := m.decide
		if t.UseReserve {
			decide = m.decideWithReserve
		}
		if why := decide(p); why != "" {
			return nil, why
		}
	}
	return plans, ""
}
