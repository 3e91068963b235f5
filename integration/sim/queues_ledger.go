package sim

import (
	"maps"
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/integration/model"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store"
)

// This part of the ledger derives from the log the level of each message, when it is due, and when it expires or is discarded.
// It takes three things from the machine: the running time, the watermarks, and whether spare_held alone has kept a message or deleted it.

// sighting is what the ledger sees of the machine that has just applied an entry.
type sighting struct {
	running   int64
	condemned map[uint64][]message.ID // by durable
	delivered map[uint64]deliverySight
}

func sight(m *store.Machine) (s sighting) {
	_, s.running = m.Time()
	s.delivered = sightDeliveries(m)
	s.condemned = map[uint64][]message.ID{}
	for _, id := range m.WithCondemned() {
		d, _ := m.Durable(id)
		for first, n, ok := d.Condemned().NextRun(0); ok; first, n, ok = d.Condemned().NextRun(first + message.ID(n)) {
			for i := range message.ID(n) {
				s.condemned[id] = append(s.condemned[id], first+i)
			}
		}
	}
	return s
}

// calendar is the time of the store of jobs, and what waits for it.
type calendar struct {
	entry     *told                    // that is being applied
	before    map[uint64]deliverySight // of the entry before it
	now, lag  int64                    // lag is now less the running time; a load changes it
	loading   bool
	suspended bool
	expiring  []message.ID // jobs with a time to live of their own, until that has passed
	timed     []*item      // jobs with a delivery time, until they are due
}

// queueing is the part of an account that concerns the rules of work queues.
type queueing struct {
	absent        bool             // the durable has not been created
	own, template *statepb.Rules   // of the dynamic durable
	interests     []model.Interest // all matchers that it has had
	revisions     []*statepb.Rules // all rules that the durable has had
	ranks         int              // the most levels since it has priorities; 0 without
	levels        map[message.ID]int
	condemned     map[message.ID]*verdict
	waits         map[message.ID]int64 // after a failed delivery
	ripened       map[*item]int64      // when the wait for a delivery time has ended

	// Of the last replay. Limits count only the later messages, and the time to live begins at renewed at the earliest.
	reprieved struct{ first, last message.ID }
	renewed   int64

	outs  map[tenure]int          // hand-outs that may not have ended
	terms map[message.ID][]uint64 // in which leaders have handed out a pending message
}

func newQueueing() queueing {
	return queueing{
		levels: map[message.ID]int{}, condemned: map[message.ID]*verdict{}, waits: map[message.ID]int64{},
		outs: map[tenure]int{}, terms: map[message.ID][]uint64{}, ripened: map[*item]int64{},
	}
}

// verdict says why a message must leave its durable.
type verdict struct {
	why      store.Why
	revision int  // of the account, when it was condemned
	optional bool // the machine may have deleted it in this entry, if it has never been delivered
}

// letters reports whether rules make a dead letter of a message that leaves for a reason.
func letters(r *statepb.Rules, why store.Why) bool {
	return r.GetDeadLetter() != 0 && (why == store.Failed || why == store.Expired && r.DeadLetterExpired || why == store.Discarded && r.DeadLetterDiscarded)
}

// rounded returns when a calendar acts on a time.
func rounded(at int64) int64 {
	return (at + durable.CalendarStep - 1) / durable.CalendarStep * durable.CalendarStep
}

// expiry returns when a message ends that has a time to live of its own.
func expiry(born, ttl int64) int64 {
	if ttl > store.BriefTTL {
		return rounded(born + ttl)
	}
	return (born + ttl + durable.FineStep - 1) / durable.FineStep * durable.FineStep
}

// beginEntry lets the time pass. It stands still until the state of an epoch is loaded.
func (k *kinds) beginEntry(t *told) {
	c := &k.calendar
	if t.loads && !c.loading && c.suspended { // the state of a suspended cluster counts no open delivery
		for _, a := range k.durables { // the order does not matter
			clear(a.terms)
		}
	}
	if c.entry != nil {
		c.before = c.entry.delivered
	}
	if c.entry, c.loading = t, t.loads; t.loads {
		c.lag = c.now - t.running
	}
	c.now = t.running + c.lag
}

// endEntry compares the condemned messages with those of the machine.
func (k *kinds) endEntry(t *told) {
	if !k.w.queues || t.loads {
		return
	}
	for _, id := range jobDurables {
		a := k.durables[id]
		for _, m := range slices.Sorted(maps.Keys(a.condemned)) {
			if v := a.condemned[m]; v.optional && !slices.Contains(t.condemned[id], m) {
				k.checkUnheld(a, m, "deletes")
				k.remove(a, m)
			} else {
				v.optional = false
			}
		}
		if want := slices.Sorted(maps.Keys(a.condemned)); !slices.Equal(t.condemned[id], want) {
			k.w.judge.Failf("durable %d has condemned %v; by the log and the rules {%v} it has %v", id, t.condemned[id], a.rules, want)
		}
	}
	for _, h := range t.handed {
		k.durables[h.durable].handedIn(t.term, h.id)
	}
}

// learnRules applies the rules and matchers of a Define.
func (k *kinds) learnRules(c []byte) {
	k.defined = true
	if !k.w.queues {
		return
	}
	p, set := k.w.defineOf(c)
	k.letterLimit = p.Deploy.Stores[letterStore-1].MessageLimit
	for i, r := range set.Stores[0].Durables {
		k.rule(k.durables[r.Durable], r)
		k.rematch(k.durables[r.Durable], p.Deploy.Stores[0].Durables[i].Matcher)
	}
	k.durables[ownDurable].template = set.Stores[0].Templates[0]
	k.overlay(k.durables[ownDurable])
}

// rule gives a durable rules. Its backlog keeps its levels, or has level 0.
func (k *kinds) rule(a *account, r *statepb.Rules) {
	if (a.ranks > 0) != (r.Priorities > 0) && len(a.pending) > 0 {
		k.w.seen.hit(PrioritiesSwitched)
	}
	a.rules, a.revisions = r, append(a.revisions, r)
	if a.ranks = max(a.ranks, int(r.Priorities)); r.Priorities == 0 {
		a.ranks = 0
		clear(a.levels)
	}
}

// rematch gives a durable a matcher for later messages.
func (k *kinds) rematch(a *account, matcher string) {
	if a.interest != interestOf(matcher) && len(a.pending) > 0 {
		k.w.seen.hit(MatcherChanged)
	}
	a.interest = interestOf(matcher)
	a.interests = append(a.interests, a.interest)
}

// replays reports whether a step of a replay finds a message. If earlier matchers differ in that, the leader may have used one of them.
func (a *account) replays(id message.ID, m *item, c *statepb.Backfill) bool {
	wants := a.wants(m)
	if !slices.ContainsFunc(a.interests, func(i model.Interest) bool { return (i.All || i.Group == m.group) != wants }) {
		return wants
	}
	return c.All || among(c.Ranges, id) >= 0
}

// among returns the position of the run that has an id, or -1. runs has the first and last id of each.
func among(runs []uint64, id message.ID) int {
	for i := 0; i < len(runs); i += 2 {
		if uint64(id) >= runs[i] && uint64(id) <= runs[i+1] {
			return i / 2
		}
	}
	return -1
}

// date notes the times of a job that was just stored.
func (k *kinds) date(id message.ID, m *item) {
	c := &k.calendar
	if m.born = c.now; m.TTL > 0 {
		c.expiring = append(c.expiring, id)
	}
	if m.early = !m.DeliverAt.IsZero() && m.DeliverAt.UnixNano() > c.entry.stamp; m.early {
		c.timed = append(c.timed, m)
	}
}

// expiresEarly reports whether a job would expire before its delivery time, so that the store must refuse it.
func (k *kinds) expiresEarly(m *item) bool {
	if m.TTL == 0 || m.DeliverAt.IsZero() || k.level < store.LevelDeliverable {
		return false
	}
	return int64(m.TTL) <= m.DeliverAt.UnixNano()-k.calendar.entry.stamp
}

// ripen notes that the wait of a job has ended. A message_ttl that a durable has now counts from here.
func (k *kinds) ripen(m *item) {
	for _, d := range jobDurables {
		a := k.durables[d]
		if k.level < store.LevelDeliverable || a.rules.GetMessageTtl() == 0 {
			continue
		}
		if slices.ContainsFunc(a.ids(), func(id message.ID) bool { return k.messages[place{jobStore, id}] == m }) {
			a.ripened[m] = rounded(k.calendar.now)
		}
	}
}

// delay notes that a message waits after a failed delivery.
func (k *kinds) delay(a *account, id message.ID, least int64) {
	if list := a.rules.GetBackoff(); len(list) > 0 {
		least = max(least, list[min(int(a.pending[id]), len(list))-1])
	}
	if least > 0 {
		a.waits[id] = max(a.waits[id], rounded(k.calendar.now+least))
	}
}

// advance applies an Advance.
func (k *kinds) advance() {
	c := &k.calendar
	if !k.w.queues || c.loading || c.suspended {
		return
	}
	c.timed = slices.DeleteFunc(c.timed, func(m *item) bool {
		m.early = rounded(m.DeliverAt.UnixNano()) > c.entry.stamp
		if !m.early {
			k.ripen(m)
		}
		return !m.early
	})
	c.expiring = slices.DeleteFunc(c.expiring, func(id message.ID) bool {
		m := k.messages[place{jobStore, id}]
		over := expiry(m.born, int64(m.TTL)) <= c.now
		for _, d := range append([]uint64{store.RetainedBy(jobStore)}, jobDurables...) {
			if over {
				k.shed(k.durables[d], id, store.Expired)
			}
		}
		return over
	})
	for _, d := range jobDurables {
		a := k.durables[d]
		maps.DeleteFunc(a.waits, func(_ message.ID, until int64) bool { return until <= c.now })
		for _, id := range a.ids() {
			m := k.messages[place{jobStore, id}]
			if m.early && k.level >= store.LevelDeliverable {
				continue
			}
			born := max(m.born, a.ripened[m])
			if a.reprieved.last != 0 && m.batchEnd >= a.reprieved.first {
				born = max(born, a.renewed)
			}
			if ttl := a.rules.MessageTtl; ttl > 0 && born+ttl <= c.now {
				k.shed(a, id, store.Expired)
			}
		}
	}
}

// counts reports whether a message counts for the limit of a durable.
func (a *account) counts(id message.ID) bool {
	_, pending := a.pending[id]
	return pending && a.condemned[id] == nil && id > a.reprieved.last
}

func (a *account) counted() []message.ID {
	return slices.DeleteFunc(a.ids(), func(id message.ID) bool { return !a.counts(id) })
}

// discard applies the limits after a command.
func (k *kinds) discard() {
	if c := &k.calendar; !k.w.queues || c.loading || c.suspended {
		return
	}
	for _, d := range jobDurables {
		a := k.durables[d]
		limit := int(a.rules.MessageLimit)
		if limit == 0 || a.rules.DiscardRefuse || len(a.pending)-len(a.condemned) <= limit {
			continue
		}
		ids := a.counted()
		if len(ids) > limit && k.leaderTrims(d, ids[0]) {
			continue
		}
		if a.rules.DiscardNewest {
			slices.Reverse(ids)
		}
		for _, id := range ids[:max(0, len(ids)-limit)] {
			k.shed(a, id, store.Discarded)
		}
	}
}

// overflows reports whether a transaction would take a durable that refuses beyond its limit.
func (k *kinds) overflows(t *statepb.Transact, posts [][]*item) bool {
	return k.w.queues && slices.ContainsFunc(jobDurables, func(d uint64) bool {
		a, growth := k.durables[d], 0
		for i, p := range t.Posts {
			for _, m := range posts[i] {
				if a.gets(d, p, m) {
					growth++
				}
			}
		}
		for _, s := range t.Settles {
			if s.Durable == d {
				growth -= len(slices.DeleteFunc(settledBy(s), func(id message.ID) bool { return !a.counts(id) }))
			}
		}
		return a.rules.DiscardRefuse && a.rules.MessageLimit > 0 && growth > 0 && len(a.counted())+growth > int(a.rules.MessageLimit)
	})
}

// shed applies a time to live or a limit to a message, if that is pending and not condemned yet.
func (k *kinds) shed(a *account, id message.ID, why store.Why) {
	if _, pending := a.pending[id]; !pending || a.condemned[id] != nil {
		return
	}
	letter := letters(a.rules, why)
	if !letter && !a.rules.GetSpareHeld() {
		k.remove(a, id)
		return
	}
	if a.holders[tenure{k.calendar.entry.raft, a.rewinds, id}].by != nil || a.leases[id] != 0 {
		k.w.seen.hit(HeldCondemned)
	}
	a.condemned[id] = &verdict{why: why, revision: len(a.revisions) - 1, optional: !letter}
	delete(a.levels, id)
}

// acknowledge removes a message that a worker has finished.
func (k *kinds) acknowledge(a *account, id message.ID) {
	if _, pending := a.pending[id]; pending && id >= a.reprieved.first && id <= a.reprieved.last {
		a.renewed = k.calendar.now
	}
	if a.condemned[id] != nil {
		k.w.seen.hit(CondemnedAcknowledged)
	}
	k.remove(a, id)
}

// reprieve protects the messages of a replay that begins. It includes what is left of the one before.
func (k *kinds) reprieve(a *account) {
	r, first := &a.reprieved, a.next
	if slices.ContainsFunc(a.ids(), func(id message.ID) bool { return id >= r.first && id <= min(a.next, r.last) }) {
		first = min(first, r.first)
	}
	r.first, r.last, a.renewed = first, a.end, k.calendar.now
}

// regain notes that a replay wants a message. The leader has found its level, perhaps by earlier rules.
func (k *kinds) regain(a *account, id message.ID, c *statepb.Backfill) {
	if _, pending := a.pending[id]; pending && a.condemned[id] == nil {
		return
	}
	if a.condemned[id] != nil {
		k.w.seen.hit(CondemnedReplayed)
	}
	delete(a.condemned, id)
	if delete(a.terms, id); a.ranks == 0 {
		return
	}
	m, level := k.messages[place{a.store, id}], -1
	if at := among(c.Ranges, id); at >= 0 {
		level = int(c.Levels[at])
	}
	if !slices.ContainsFunc(a.revisions, func(r *statepb.Rules) bool { return r.Priorities > 0 && levelOf(m, r) == level }) {
		k.w.judge.Failf("the replay of durable %d gives message %v the level %d, want %d", c.Durable, id, level, levelOf(m, a.rules))
	}
	a.levels[id] = min(level, a.ranks-1)
}

// compareLevels compares the levels of a replica with those of the ledger.
func (k *kinds) compareLevels(n *node, d store.Durable) {
	if k.w.opts.Mutant == LowerFirst {
		return // the order of the deliveries shall reveal it
	}
	a := k.durables[d.ID()]
	if (d.Ranks() > 0) != (a.ranks > 0) {
		k.w.judge.Failf("replica %d: durable %d has %d levels; by the log %d", n.id, d.ID(), d.Ranks(), a.ranks)
		return
	}
	want, got := make([]uint64, durable.MaxSets), make([]uint64, durable.MaxSets)
	for _, id := range a.ids() {
		if a.ranks == 0 || a.condemned[id] != nil {
			continue
		}
		if first, _, _ := d.Rank(a.levels[id]).NextRun(id); first != id {
			k.w.judge.Failf("replica %d: durable %d lacks message %v in level %d", n.id, d.ID(), id, a.levels[id])
		}
		want[a.levels[id]]++
	}
	if copy(got, d.Priorities()); !slices.Equal(got, want) {
		k.w.judge.Failf("replica %d: the levels of durable %d have %v messages; by the log %v", n.id, d.ID(), got, want)
	}
}
