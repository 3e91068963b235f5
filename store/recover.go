package store

import (
	"fmt"
	"math"
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/internal/alias"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/store/statefile"
)

// A promotion cuts messages off, which only a saved state of the old site has. A transaction recovers them: it stores them
// under new ids, for the durables and outlets that still wanted them there. The store remembers their old ids, so it
// recovers none twice. They keep their origins, so a link neither brings nor delivers them a second time.
// recover_remains.go reads the saved state.

// LostMessage describes a message that a fork has cut off, or the deletion of a key.
type LostMessage struct {
	ID       message.ID        `json:"id"`
	Former   message.ID        `json:"former,omitempty"`    // the id under which an earlier fork had cut it off; 0 if none had
	Alias    message.ID        `json:"alias,omitempty"`     // by its session; 0 if it has none
	KeyAlias message.ID        `json:"key_alias,omitempty"` // by its publish key; the same
	Durables []string          `json:"durables,omitempty"`  // with outlets; none if only retention has kept the message
	Series   uint64            `json:"series,omitempty"`    // of its origin; 0 if it has none
	Number   message.ID        `json:"number,omitempty"`
	Keys     map[string]string `json:"keys,omitempty"` // its key in each keyed one of Durables
	Deleted  bool              `json:"deleted,omitempty"`

	Rest       bool `json:"rest,omitempty"`       // it has further targets: see recover_debts.go
	Unretained bool `json:"unretained,omitempty"` // retention is not to get it
}

// Lacks returns the durables of [Store.Due].
func (v Store) Lacks(l LostMessage) (durables []string, ok bool) {
	l, ok = v.Due(l)
	return l.Durables, ok
}

// Due returns a message or a deletion with those targets that lack it. It keeps the names that the store does not have.
// ok is false if the store has the message again and owes it to none, or if only keys that have changed since would get it.
func (v Store) Due(l LostMessage) (_ LostMessage, ok bool) {
	l, ok = v.s.extensions().due(l, v.has(l))
	if !ok {
		return LostMessage{}, false
	}
	var durables []string
	for _, name := range l.Durables {
		d, key := v.s.names[name], l.Keys[name]
		switch {
		case d == nil || !d.keyed():
			if l.Deleted {
				continue
			}
		case d.changedSince(key, l.ID), l.Deleted && !(Durable{d}).table().get(key).present():
			continue
		}
		durables = append(durables, name)
	}
	ok = len(durables) > 0 || len(l.Durables) == 0
	l.Durables = durables
	return l, ok
}

// has reports whether the store has a lost message again, or has had it under its former id. A cluster that began from a
// file of the old site has that id in its own history.
func (v Store) has(l LostMessage) bool {
	x := v.s.extensions()
	return x.hasRecovered(l) || v.s.hasAgain(l.ID, l.Series, l.Number) || l.Former != 0 && v.ForkedSince(l.Former) && !v.Lost(l.Former)
}

// hasRecovered reports whether the store has recovered a message, or has got it from its publisher again.
func (x *storeExtensions) hasRecovered(l LostMessage) bool {
	return x.recovered.ids.Contains(l.ID) || x.recovered.ids.Contains(l.Original()) ||
		x.hasAlias(l.Alias) || x.hasAlias(l.KeyAlias) || x.hasNumber(l.Series, l.Number)
}

func (x *storeExtensions) hasAlias(a message.ID) bool {
	return a != 0 && (x.recovered.ids.Contains(a) || x.recovered.ids.Contains(alias.Batch(a)))
}

// Repeated reports whether a publisher has sent a lost message again, so that it crosses the links under a new origin.
// A recovery records the alias too, but with the id.
func (v Store) Repeated(l LostMessage) bool {
	x := v.s.extensions()
	return x.hasAlias(l.KeyAlias) || l.Alias != 0 && x.hasAlias(alias.Batch(l.Alias)) || x.hasAlias(l.Alias) && !x.recovered.ids.Contains(l.ID)
}

// LinkedSinceFork reports whether the store has had its link to a destination ever since its last fork.
func (v Store) LinkedSinceFork(to string) bool {
	name := statefile.OutletPrefix + to
	return v.s.names[name] != nil && !v.s.extensions().hasAlias(v.s.newOutlet(name))
}

// newOutlet returns the alias which says that an outlet was created after the last fork of s. It is 0 if there was no fork.
func (s *storeState) newOutlet(name string) message.ID {
	forks := s.history.forks
	if len(forks) == 0 {
		return 0
	}
	return alias.OfOutlet(forks[len(forks)-1].Epoch, name)
}

// noteAliases records that s has messages or batches again.
func (m *Machine) noteAliases(s *storeState, aliases ...uint64) {
	for _, a := range aliases {
		if s != nil && m.level >= LevelRecover && Recoverable(a) {
			m.timed(s)
			s.ext.recovered.add(message.ID(a), message.ID(a))
		}
	}
}

// keyedRepeats is for how many ids after a fork a store takes each publish key for a repeat of a lost publish.
const keyedRepeats = 10_000

// noteKey records the aliases of a transaction with a publish key, which s keeps. The key itself expires before most recoveries.
func (m *Machine) noteKey(s *storeState, t *transaction) {
	forks := s.history.forks
	for i, p := range t.Posts {
		if len(forks) == 0 || s.counter > keyedRepeats || p.Store != s.id {
			continue
		}
		if b, err := message.OpenBatch(t.batches[i]); err == nil {
			m.noteAliases(s, uint64(alias.OfKey(forks[len(forks)-1].Last.Epoch(), t.Key.Digest, b.Sum())))
		}
	}
}

// Unsure reports whether Lacks leaves a value out only because its table has forgotten deletions.
func (v Store) Unsure(l LostMessage) bool {
	l, due := v.s.extensions().due(l, v.has(l))
	return !l.Deleted && due && slices.ContainsFunc(l.Durables, func(name string) bool {
		d := v.s.names[name]
		return d != nil && d.keyed() && Durable{d}.table().get(l.Keys[name]).id == 0 && d.changedSince(l.Keys[name], l.ID)
	})
}

// Missing returns those of some durables and outlets that the store does not have. Without names, it looks for retention.
func (v Store) Missing(durables []string) (missing []string) {
	if len(durables) == 0 {
		durables = []string{statefile.RetainedName}
	}
	for _, name := range durables {
		if v.s.names[name] == nil {
			missing = append(missing, name)
		}
	}
	return missing
}

// KeysOf returns the keys that a message of a batch has in the keyed ones of some durables.
func (v Store) KeysOf(b message.Batch, i int, durables []string) (keys map[string]string) {
	for _, name := range durables {
		if d := v.s.names[name]; d != nil && d.keyed() {
			if keys == nil {
				keys = map[string]string{}
			}
			all := b.Keys(d.rules.GetKey())
			keys[name] = string(all.Key(i, nil))
		}
	}
	return keys
}

// Receivers returns the durables and outlets that would get a message which a fork has cut off, if its publisher sent it again.
// It leaves out the outlets whose destinations have had it. crossed has their positions, by outlet.
func (v Store) Receivers(id message.ID, crossed map[string]Positions) (names []string) {
	for _, d := range v.s.durables {
		if passed, ours := v.s.passed(id, crossed[d.name]); !d.retains() && !d.independent && !(passed && ours) {
			names = append(names, d.name)
		}
	}
	return names
}

// passed is Remains.Crossed without the saved state. It reports whether the newest position in the epoch of a message has passed its id.
// That position is in the branch of the message, unless s knows that its branch had ended before the fork.
// After a restore, only a branch that s has begun since is certain. Any other one may belong to the history before the restore.
func (s *storeState) passed(id message.ID, have Positions) (passed, ours bool) {
	for _, p := range slices.Backward(have) {
		if p.ID.Epoch() == id.Epoch() {
			fork, _ := forkAfter(s.history.forks, id.Epoch())
			through, known := s.reach(p)
			if reused := s.history.reusedIn(id.Epoch()); reused != 0 {
				return p.ID >= id, known && through >= max(fork.Last, reused)
			}
			return p.ID >= id, !known || through >= fork.Last
		}
	}
	return false, false
}

// PositionsOf returns a copy of the positions that the store has of a source.
func (v Store) PositionsOf(from string) Positions {
	return slices.Clone(v.s.extensions().inlets.of(from))
}

// hasAgain reports whether s has recovered a message, or has got it from a link after the fork.
func (s *storeState) hasAgain(id message.ID, series uint64, number message.ID) bool {
	x := s.extensions()
	return x.recovered.ids.Contains(id) || series != 0 && x.resumed.covers(series, number) || x.hasNumber(series, number)
}

// changedSince reports whether a key may have been set or deleted after an id. Ids rise across forks. A table that remembers
// no deletion has forgotten none: its floor then comes from its creation.
func (d *durableState) changedSince(key string, id message.ID) bool {
	t := Durable{d}.table()
	if e := t.get(key); e.id != 0 {
		return e.id > id
	}
	return t.floor > id && treeOf(&t.deleted).Len() > 0
}

// deleteMissing records the deletion of a key that d lacks, once after each fork. The fork may have cut off a value of the key,
// and that must not return.
func (m *Machine) deleteMissing(d *durableState, key string) {
	s, t := d.store, &d.ext.table
	p := t.find(key)
	if m.level < LevelRecover || key == "" || !forkedSince(s.history.forks, p.id) || s.counter == message.MaxCounter {
		return
	}
	m.storeTrack.Touch(&s.mark, s.id)
	d.touch()
	s.counter++
	m.noteDeletion(d)
	treeOf(&t.deleted).Delete(p.id)
	t.bury(p, key, s.last())
	m.hashKeys(d)
	m.events.touch(d)
}

// posting returns how a transaction stores one of its batches.
func (m *Machine) posting(t *transaction, p *statepb.Post) posting {
	how := posting{only: m.onlyFor(p), from: t.session, mustBeWanted: t.MustBeWanted}
	if m.level >= LevelRecover {
		how.recovery = p.Recovery
	}
	if c := how.recovery; c != nil && m.level < LevelDebts {
		c.Served, c.Pays, c.Former, c.Unretained = nil, false, nil, false
	}
	how.belated = t.belated || m.level >= LevelBelated && how.recovery.GetHad()
	return how
}

// lostDeletion returns the id of the deletion that c recovers, or 0.
func (m *Machine) lostDeletion(c *statepb.RemoveKeys) message.ID {
	if m.level < LevelRecover {
		return 0
	}
	return message.ID(c.Lost)
}

// mayRecover returns why s does not recover the n messages of a batch, or a result that is OK.
func (m *Machine) mayRecover(s *storeState, c *statepb.Recovery, n int) Result {
	if !ascending(c.Ids, n) || c.Series != 0 && !ascending(c.Numbers, n) {
		return invalid(fmt.Sprintf("a recovery of %d messages needs their ids and origins, ascending", n))
	}
	if r := m.mayServe(s, c); r.Code != OK || c.Pays {
		return r
	}
	if slices.ContainsFunc(c.Aliases, func(a uint64) bool { return s.extensions().hasAlias(message.ID(a)) }) {
		return Result{Code: Conflict, Detail: fmt.Sprintf("store %q has one of the messages again", s.spec.name)}
	}
	for i, id := range c.Ids {
		var number uint64
		if c.Series != 0 {
			number = c.Numbers[i]
		}
		if s.hasAgain(message.ID(id), c.Series, message.ID(number)) {
			return Result{Code: Conflict, Detail: fmt.Sprintf("store %q has message %v again", s.spec.name, message.ID(id))}
		}
	}
	return Result{}
}

// Recoverable reports whether a recovery may have an id or a number. The pages of [crossed] have no room for the highest ones.
func Recoverable(id uint64) bool { return id != 0 && id>>crossedBits != math.MaxUint64>>crossedBits }

// ascending reports whether a list has n recoverable ids in ascending order.
func ascending(ids []uint64, n int) bool {
	var last uint64
	for _, id := range ids {
		if id <= last || !Recoverable(id) {
			return false
		}
		last = id
	}
	return len(ids) == n
}

// SeriesOfCopy returns the series under which some targets get a lost message, or 0. Later numbers may have crossed before
// a copy for an outlet. It then gets a [lateSeries], so a destination that recovers the message too has it once.
func (v Store) SeriesOfCopy(l LostMessage, targets []string) uint64 {
	switch {
	case l.Series != 0 && !v.InOrder(l) && slices.ContainsFunc(targets, statefile.IsOutlet):
		return lateSeries | l.Series&familyBits
	case v.OnlyOwes(l):
		return 0
	}
	return l.Series
}

// noteRecovery records that s is about to store recovered messages, and returns the origin that they keep. A series must cross
// in order. So they get another origin if later messages of theirs have been here.
func (m *Machine) noteRecovery(s *storeState, c *statepb.Recovery) (o Origin) {
	m.timed(s)
	m.noteServed(s, c)
	last := s.last()
	for _, r := range runsOf(originalsOf(c)) {
		first := last + 1
		last = first + (r.Last - r.First)
		m.addStretch(s, &s.ext.former, stretch{first, uint64(last), r.First})
	}
	if c.Series != 0 {
		o = Origin{c.Series, runsOf(c.Numbers)}
	} else {
		o = m.lateOrigin(s, c)
	}
	if c.Pays { // see Store.SeriesOfCopy
		return o
	}
	m.noteAliases(s, c.Aliases...)
	for _, r := range runsOf(c.Ids) {
		s.ext.recovered.add(r.First, r.Last)
	}
	if c.Series == 0 {
		return o
	}
	s.ext.noteNumbers(o)
	first := o.Numbers[0].First
	switch overtaken, _ := s.ext.arrivals.knows(o); {
	case vague(o.Series):
		if first <= s.ext.arrivals.lastOfFamily(o.Series, first.Epoch()) {
			o.Series = lateSeries | o.Series&familyBits
		}
	case overtaken:
		return m.lateOrigin(s, c)
	case o.Series&familyBits != s.family(first) || slices.ContainsFunc(c.Durables, statefile.IsOutlet): // else they overtake nothing
		s.ext.arrivals.add(o)
	}
	return o
}

// runsOf returns the runs of ids, in their order.
func runsOf(ids []uint64) (runs []Range) {
	for _, id := range ids {
		if n := len(runs); n > 0 && uint64(runs[n-1].Last)+1 == id {
			runs[n-1].Last++
		} else {
			runs = append(runs, Range{message.ID(id), message.ID(id)})
		}
	}
	return runs
}

// resumed has the numbers that links have brought to a store since it first forked. The last number of a series does not tell
// that: after a fork, a source sends again only what it retains, and then continues behind the gap.
type resumed struct {
	singlePage
	list []span // the one that has been silent longest first; at most maxSeries
}

// span has the numbers of a series that have arrived without a gap, within one epoch of the store.
type span struct {
	series uint64
	epoch  uint16
	Range
}

func (x *resumed) covers(series uint64, number message.ID) bool {
	return slices.ContainsFunc(x.list, func(s span) bool { return s.series == series && s.First <= number && number <= s.Last })
}

// add records a batch. before is the last number that the store had of its series.
func (x *resumed) add(o Origin, epoch uint16, before message.ID) {
	x.touch()
	next := span{o.Series, epoch, Range{o.Numbers[0].First, o.Numbers[len(o.Numbers)-1].Last}}
	for i, s := range slices.Backward(x.list) {
		if s.series == o.Series && s.epoch == epoch && s.Last == before {
			next.First, x.list = s.First, slices.Delete(x.list, i, i+1)
			break
		}
	}
	if len(x.list) == maxSeries {
		x.list = slices.Delete(x.list, 0, 1)
	}
	x.list = append(x.list, next)
}

// AppendPage implements [extension].
func (x *resumed) AppendPage(dst []byte, page uint64) ([]byte, *durable.Mark) {
	dst = putInts(dst, uint64(len(x.list)))
	for _, s := range x.list {
		dst = putInts(dst, s.series, uint64(s.epoch), uint64(s.First), uint64(s.Last))
	}
	return dst, x.has(page)
}

// LoadPage implements [extension].
func (x *resumed) LoadPage(page uint64, value []byte) error {
	if err := x.loaded(page); err != nil {
		return err
	}
	d := decoder{b: value}
	for range d.int(maxSeries) {
		x.list = append(x.list, span{d.uint64(), uint16(d.int(math.MaxUint16)), Range{message.ID(d.uint64()), message.ID(d.uint64())}})
	}
	return d.end()
}
