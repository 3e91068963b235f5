package store

import (
	"cmp"
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// storeState is one store.
type storeState struct {
	id   uint64
	spec storeSpec
	mark durable.Mark

	epoch   uint16
	counter uint64 // of the last assigned id
	history history
	sealed  uint64 // the revision that moves it away; 0: it is not sealed

	index     index
	messages  uint64          // accounted
	bytes     uint64          // accounted
	durables  []*durableState // all, ascending by id
	unmatched []*durableState // without matcher, ascending by id
	matchers  message.Index   // all that have a matcher, by slot
	slots     []*durableState // these, where their slot says; nil if none
	vacant    []uint64        // slots without a durable
	unindexed int             // how many of their matchers are [message.Matcher.Unindexed]
	keyed     []*durableState // last-value and map durables, ascending by id; they are not in unmatched
	sharing   []*durableState // those of them that are not independent
	outlets   []*durableState // of links, ascending by id; they are in the lists above too
	names     map[string]*durableState
	dynamic   uint32           // how many are dynamic
	ext       *storeExtensions // nil if the store needs none
	crammed   bool             // see makeRoom
	noReplays bool             // unsearched has found none, and none has begun since; not saved
	spare     spare
	refused   []refused // the newest last; not saved
	tally     Tally
	taken     *Tally // of tally, by TakeTally; nil until that has found something

	unwanted *unwantedCounts // below LevelUnwanted, where they are not a part of the state; nil until there is one
}

// storeSpec is what a definition says of a store.
type storeSpec struct {
	name         string
	byteLimit    uint64
	messageLimit uint64
	maxMessage   uint64
	noconfirm    bool
	dynamicLimit uint32
	templates    []Template
}

// last returns the last assigned id, or 0 if there is none. In an epoch without ids it
// returns the id before the first one.
func (s *storeState) last() message.ID { return message.MakeID(s.epoch, s.counter) }

// durableState is one durable.
type durableState struct {
	id       uint64
	store    *storeState
	name     string
	pageMark durable.Mark
	track    *durable.Tracker // of all durables

	options  durable.Options
	matcher  *message.Matcher // nil: every message
	dynamic  bool
	template string

	independent bool // see keys_independent.go; no matcher of such a map is in store.matchers

	pending   durable.Pending
	counts    durable.Counts
	marks     durable.Marks
	watermark message.ID // the leader delivers nothing above
	handing   bool       // whether the present leader has announced that it delivers
	matched   uint64     // number of messages that it ever wanted
	acked     uint64     // number of messages that were ever settled

	attach Attachment
	rules  *statepb.Rules     // in force; nil if there are none
	link   *statepb.Link      // of an outlet
	ext    *durableExtensions // nil if the durable needs none
	due    *dueSet            // nil while no message waits for its time
	quota  quota              // for its limits
	chore  *chore             // applies the limits in pieces; nil if no such work is left
	tally  *durableTally      // nil until something is counted

	number  uint64    // of the last attachment; only grows
	slot    uint64    // of one with a matcher, in store.slots
	scratch positions // what it wants of the batch being applied

	touched bool // in events.touched
}

// touch notes that the durable's own page is about to change.
func (d *durableState) touch() { d.track.Touch(&d.pageMark, d.id) }

// inherit gives d the messages, the counts, the attachment and the extensions of another durable.
func (d *durableState) inherit(from *durableState) {
	d.pending, d.counts, d.marks, d.ext, d.due = from.pending, from.counts, from.marks, from.ext, nil
	d.pending.Move()
	d.counts.Move()
	if d.ext != nil && !d.dynamic {
		d.ext.own = ownRules{} // only the definition gives rules to a listed durable
	}
	moveExtensions(d.ext.each)
	d.watermark, d.matched, d.acked = from.watermark, from.matched, from.acked
	d.attach, d.number = from.attach, max(d.number, from.number)
}

// mark records a change of leader: the previous leader may have delivered up to the
// watermark, if it had announced that it delivers.
func (d *durableState) mark() {
	if !d.handing {
		return
	}
	d.touch()
	if at, ok := d.handed(); ok {
		d.addMark(at)
	}
	d.handing = false
}

// addMark records that the pending messages up to an id may have been delivered once more.
func (d *durableState) addMark(id message.ID) {
	if d.ranked() {
		d.markRanks(&d.ext.ranks, id)
		return
	}
	d.touch()
	d.marks.Add(id)
}

// handed returns the highest id that the present leader may have delivered, if a
// message up to it is still pending. Otherwise ok is false.
func (d *durableState) handed() (at message.ID, ok bool) {
	at = min(d.watermark, d.store.last())
	return at, d.handing && d.pending.Len() > 0 && at >= d.pending.Floor()
}

// prune removes the marks that apply to no pending message.
func (d *durableState) prune() {
	if d.marks.Empty() {
		return
	}
	if d.pending.Len() == 0 {
		d.marks.Clear()
	} else {
		d.marks.Prune(d.pending.Floor())
	}
}

func findStore(list []*storeState, id uint64) (int, bool) {
	return slices.BinarySearchFunc(list, id, func(s *storeState, id uint64) int { return cmp.Compare(s.id, id) })
}

func findDurable(list []*durableState, id uint64) (int, bool) {
	return slices.BinarySearchFunc(list, id, func(d *durableState, id uint64) int { return cmp.Compare(d.id, id) })
}

func compareDurables(a, b *durableState) int { return cmp.Compare(a.id, b.id) }

// insertDurable puts d into a list that ascends by id.
func insertDurable(list []*durableState, d *durableState) []*durableState {
	i, _ := findDurable(list, d.id)
	return slices.Insert(list, i, d)
}

// removeDurable takes d out of a list that ascends by id.
func removeDurable(list []*durableState, d *durableState) []*durableState {
	if i, ok := findDurable(list, d.id); ok {
		return slices.Delete(list, i, i+1)
	}
	return list
}

// link registers d with the machine and its store. Loading calls it too.
func (m *Machine) link(d *durableState) {
	s := d.store
	m.endChore(m.chores.find(choreTable, d.id)) // see vacate
	m.byID[d.id] = d
	m.durables, s.durables = insertDurable(m.durables, d), insertDurable(s.durables, d)
	s.names[d.name] = d
	if d.dynamic {
		s.dynamic++
	}
	if d.outlet() {
		s.outlets = insertDurable(s.outlets, d)
	}
	s.file(d)
	m.rule(d)
}

// file puts d where new batches find it.
func (s *storeState) file(d *durableState) {
	if d.keyed() {
		s.keyed = insertDurable(s.keyed, d)
	} else if d.matcher == nil {
		s.unmatched = insertDurable(s.unmatched, d)
	}
	if d.independent {
		return
	}
	if d.keyed() {
		s.sharing = insertDurable(s.sharing, d)
	}
	if d.matcher != nil {
		s.assignSlot(d)
		s.matchers.Add(d.slot, d.matcher)
	}
	if d.matcher.Unindexed() {
		s.unindexed++
	}
}

// assignSlot gives d a slot, so that matching finds it without looking up its id.
func (s *storeState) assignSlot(d *durableState) {
	if n := len(s.vacant); n > 0 {
		d.slot = s.vacant[n-1]
		s.vacant = s.vacant[:n-1]
	} else {
		d.slot = uint64(len(s.slots))
		s.slots = append(s.slots, nil)
	}
	s.slots[d.slot] = d
}

// unlink removes d from the machine and its store. The caller deals with its pending
// messages.
func (m *Machine) unlink(d *durableState) {
	s := d.store
	m.endChore(d.chore)
	delete(m.byID, d.id)
	m.durables, s.durables = removeDurable(m.durables, d), removeDurable(s.durables, d)
	if s.names[d.name] == d {
		delete(s.names, d.name)
	}
	if d.dynamic {
		s.dynamic--
	}
	s.outlets = removeDurable(s.outlets, d)
	s.unfile(d)
	m.events.forget(d)
	m.events.Removed = append(m.events.Removed, d.id)
}

// unfile undoes file.
func (s *storeState) unfile(d *durableState) {
	if d.keyed() {
		s.keyed = removeDurable(s.keyed, d)
	} else if d.matcher == nil {
		s.unmatched = removeDurable(s.unmatched, d)
	}
	if d.independent {
		return
	}
	s.sharing = removeDurable(s.sharing, d)
	if d.matcher != nil {
		s.matchers.Remove(d.slot)
		s.slots[d.slot] = nil
		s.vacant = append(s.vacant, d.slot)
	}
	if d.matcher.Unindexed() {
		s.unindexed--
	}
}

// durablesOf returns the durables of s, ascending by id, in a slice of their own.
func (m *Machine) durablesOf(s *storeState) []*durableState { return slices.Clone(s.durables) }

// ensureStore returns the store with an id. It adds an empty one if there is none. The caller may
// give the store another name.
func (m *Machine) ensureStore(id uint64) *storeState {
	m.named = nil
	i, ok := findStore(m.stores, id)
	if !ok {
		m.stores = slices.Insert(m.stores, i, &storeState{id: id, names: make(map[string]*durableState)})
	}
	return m.stores[i]
}
