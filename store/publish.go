package store

import (
	"cmp"
	"fmt"
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
)

// caughtUp is the greatest number of pending messages at which a durable counts as
// nearly caught up. While the leader delivers, a publish then raises the dispatch
// watermark too, so that the leader can deliver at once. Other durables wait for a
// Watermark command.
const caughtUp = 1024

// publish applies a Publish: first the rules of the session, then the batch.
func (m *Machine) publish(c []byte, index uint64, offset uint32, how posting) Result {
	p, ok := decodePublish(c)
	if !ok {
		return invalid("publish is cut off or has sequence 0")
	}
	s := m.store(p.store)
	if s == nil {
		return Result{Code: NoSuchStore, Session: p.session, Detail: fmt.Sprintf("store %d does not exist", p.store)}
	}
	if p.session == 0 {
		how.unheard = true
		return m.accept(s, p.batch, index, offset+publishHeader, how).result
	}
	x := m.sessions.byID[p.session]
	if x == nil || x.store != p.store {
		return Result{Code: SessionUnknown, Session: p.session, Detail: fmt.Sprintf("session %d is not open for store %q", p.session, s.spec.name)}
	}
	m.useSession(x)
	r := m.publishIn(x, s, p, index, offset, how)
	r.Session, r.Last, r.Attempt = x.id, x.last, x.attempt
	return r
}

// publishIn decides whether p is new, repeated or out of order in session x.
func (m *Machine) publishIn(x *session, s *storeState, p publication, index uint64, offset uint32, how posting) Result {
	if p.sequence <= x.last {
		r := x.repeated(p)
		if r.Interested && r.Count > 1 { // the session does not remember which messages were dropped
			r.Unwanted = m.WouldDrop(s.id, p.batch)
		}
		return r
	}
	switch {
	case p.attempt < x.attempt || p.attempt == x.attempt && x.closed:
		return Result{Code: Aborted, Detail: fmt.Sprintf("attempt %d ended with a rejected batch", p.attempt)}
	case p.sequence != x.last+1:
		return Result{Code: SequenceGap, Detail: fmt.Sprintf("sequence %d follows %d", p.sequence, x.last)}
	}
	x.attempt, x.closed = p.attempt, false
	how.from = x.id
	a := m.accept(s, p.batch, index, offset+publishHeader, how)
	if a.result.Code != OK {
		x.closed = true
		return a.result
	}
	x.record(p.sequence, outcome{first: a.result.First, sum: a.sum, count: a.result.Count, interested: a.result.Interested})
	return a.result
}

// repeated answers a batch whose sequence was accepted before.
func (x *session) repeated(p publication) Result {
	o := x.outcome(p.sequence)
	if o == nil {
		return Result{Code: ReceiptForgotten, Duplicate: true,
			Detail: fmt.Sprintf("sequence %d was stored; its ids are forgotten after %d more", p.sequence, maxOutcomes)}
	}
	b, err := message.ParseBatch(p.batch)
	if err != nil {
		return Result{Code: Corrupt, Detail: err.Error()}
	}
	if b.Sum() != o.sum || uint32(b.Count()) != o.count {
		return Result{Code: SequenceReused, Detail: fmt.Sprintf("sequence %d was used for another batch", p.sequence)}
	}
	return Result{First: o.first, Count: o.count, Interested: o.interested, Duplicate: true}
}

// acceptance is the result of a batch, and what a session remembers of it.
type acceptance struct {
	result Result
	sum    uint64
}

// posting says how a batch differs from one that was simply published.
type posting struct {
	only    *durableState // the one durable that gets the messages; nil: all that want them
	decided bool          // the store has room, because a transaction was found to be possible
	matched bool          // scratch has the matches already, and pairs their number
	pairs   uint64
	control bool   // TTL, time of delivery and key of the messages count
	before  int    // how many messages the earlier batches of the command have
	from    uint64 // the publisher's session; 0: none
	via     string // the store from which a link has brought the batch; "": none
	origin  Origin // of such a batch, or of a recovered one

	mustBeWanted bool // the publisher demands a refusal instead of a drop
	unheard      bool // the publisher gets no answer

	recovery *statepb.Recovery // nil unless a fork has cut the messages off
	belated  bool              // see recover_belated.go
	trail    []string          // see Forward.Trail
	resent   bool              // see Forward.Resent
}

// accept assigns ids to the messages of a batch and stores it for the durables that
// want it, or rejects it and changes nothing. The checksums in the batch were verified
// before it was proposed. Since then the checksums of the log protect it.
func (m *Machine) accept(s *storeState, data []byte, entry uint64, offset uint32, how posting) acceptance {
	b, err := message.OpenBatch(data)
	if err != nil {
		return acceptance{result: Result{Code: Corrupt, Detail: err.Error()}}
	}
	n := uint64(b.Count())
	if n == 0 || s.counter+n > message.MaxCounter {
		return acceptance{result: Result{Code: Corrupt, Detail: fmt.Sprintf("%d messages after id %v", n, s.last())}}
	}
	if m.suspended {
		return acceptance{result: isSuspended("nothing is published")}
	}
	if r := m.access.of(s.id); r != nil {
		return acceptance{result: r.Refuses("nothing is published")}
	}
	first := message.MakeID(s.epoch, s.counter+1)
	pairs := how.pairs
	if !how.matched {
		pairs = m.wants(s, b, first, how)
	}
	stored := min(n, pairs)
	added := m.sized(s, b)
	if !how.decided {
		if r := m.refuseUnwanted(s, b, &how); r.Code != OK {
			return acceptance{result: r}
		}
		if why := m.undeliverable(s, b, &how); why != "" {
			return acceptance{result: Result{Code: Undeliverable, Detail: why}}
		}
		if m.scratch.demands = m.demands(m.scratch.demands[:0], s, &how, &added); len(m.scratch.demands) > 0 {
			if r := refusal(m.scratch.demands, nil); r.Code != OK {
				m.forgetMatches()
				return acceptance{result: m.noteFull(s, r)}
			}
		}
		if why := m.roomForBatch(s, b.Count(), len(data), pairs); why != "" {
			m.forgetMatches()
			return acceptance{result: m.noteFull(s, storeFull(OfStore, why))}
		}
	}
	m.storeTrack.Touch(&s.mark, s.id)
	if how.recovery != nil {
		how.origin = m.noteRecovery(s, how.recovery)
	}
	if how.belated {
		m.noteBelated(s, b, &how)
	}
	if len(s.outlets) > 0 {
		m.grow(s, b)
	}
	m.noteOrigin(s, first, offset, &how)
	s.counter += n
	m.noteBatch(s, first, &how)
	m.tallyPublished(s, n, len(data))
	if left := m.scratch.left; left.count > 0 {
		m.countUnwanted(s, how.via, left.count)
	}
	for _, d := range m.scratch.keyed {
		m.beforeSupersede(d, b, first)
		m.scratch.err = cmp.Or(m.scratch.err, m.supersede(d))
	}
	r := Result{First: first, Count: uint32(n), Interested: pairs > 0}
	if pairs == 0 {
		return acceptance{result: r, sum: b.Sum()}
	}
	r.Unwanted = m.leftMarks(b.Count())
	for _, d := range how.whole(s) {
		m.gain(d, s.last(), func() uint64 { return d.pending.AddRange(first, n) })
		if d.ranked() {
			d.rankBatch(b, first, nil)
		}
	}
	m.noteThin(entry, Thin{offset, uint32(len(data))})
	for _, d := range m.scratch.hits {
		ids := m.wantedIDs(d, first)
		m.gain(d, ids[len(ids)-1], func() uint64 { return d.pending.AddIDs(ids) })
		if d.ranked() {
			d.rankBatch(b, first, ids)
		}
		d.scratch.clear()
	}
	added.first, added.live, added.stamp = first, pairs, m.time
	added.entry, added.offset = entry, offset
	s.index.add(added)
	m.entries.add(&added)
	s.crammed = false // perhaps the store only retains them
	if m.level >= LevelSteady {
		m.timed(s) // otherwise a correction would give it a clock, and change the state of a suspended cluster
	}
	if s.ext != nil {
		m.date(s, first)
	}
	if how.control && b.HasControl() {
		m.control(s, b, first, how.before)
	}
	if s.ext != nil { // else nothing waits
		for _, list := range [][]*durableState{how.whole(s), m.scratch.hits} {
			for _, d := range list {
				d.opened(Range{first, s.last()})
				d.sortOut(Range{first, s.last()}, 0)
			}
		}
	}
	m.scratch.hits = m.scratch.hits[:0]
	s.messages += stored
	s.bytes += stored * added.share()
	return acceptance{result: r, sum: b.Sum()}
}

// whole returns the durables that get whole batches.
func (h *posting) whole(s *storeState) []*durableState {
	if h.only != nil && h.only.independent {
		return nil
	}
	if h.only != nil {
		return []*durableState{h.only}
	}
	if h.recovery.GetHad() { // their matchers may have changed since
		return slices.DeleteFunc(slices.Clone(s.durables), func(d *durableState) bool { return d.keyed() || h.skips(d) })
	}
	if h.skipsNone() || !slices.ContainsFunc(s.unmatched, h.skips) {
		return s.unmatched
	}
	return slices.DeleteFunc(slices.Clone(s.unmatched), h.skips)
}

func (h *posting) skipsNone() bool { return h.from == 0 && h.via == "" && h.recovery == nil }

// skips reports whether d does not want the batch because of its origin.
func (h *posting) skips(d *durableState) bool {
	if h.recovery != nil {
		return (!d.retains() || h.recovery.Unretained) && !slices.Contains(h.recovery.Durables, d.name)
	}
	if h.via != "" {
		return d.link != nil && !d.relays(h.via)
	}
	return d.refuses(h.from)
}

// leaveOut takes the durables out of scratch.hits that the posting skips, or that get the whole batch.
// It returns the number of pairs that are left.
func (m *Machine) leaveOut(pairs uint64, how *posting) uint64 {
	if how.skipsNone() {
		return pairs
	}
	m.scratch.hits = slices.DeleteFunc(m.scratch.hits, func(d *durableState) bool {
		if !how.skips(d) && !how.recovery.GetHad() {
			return false
		}
		pairs -= uint64(d.scratch.count)
		d.scratch.clear()
		return true
	})
	return pairs
}

// wants returns how many pairs of a durable and a message of b there will be. It puts the
// durables that want only some of the messages into scratch.hits, and describes the unwanted messages in scratch.left.
func (m *Machine) wants(s *storeState, b message.Batch, first message.ID, how posting) uint64 {
	m.scratch.left, m.scratch.replaced = leftOver{}, m.scratch.replaced[:0]
	m.scratch.keyed = m.keyedFor(s, &how)
	if how.only != nil && how.only.independent {
		return m.latest(b, first, &how)
	}
	if how.only != nil {
		return uint64(b.Count())
	}
	whole := len(how.whole(s))
	pairs := uint64(b.Count())*uint64(whole) + m.leaveOut(m.match(s, b), &how)
	if len(m.scratch.keyed) > 0 {
		pairs += m.latest(b, first, &how)
	}
	if whole == 0 && how.recovery == nil {
		m.scratch.left = m.leftOver(first, b.Count())
	}
	return pairs
}

// match finds out which durables with matchers want which messages of b.
// It puts the durables into scratch.hits, each with its messages, and
// returns the number of pairs. A keyed durable only gets its messages, and latest chooses among them.
func (m *Machine) match(s *storeState, b message.Batch) (pairs uint64) {
	if s.matchers.Len() == 0 {
		return 0
	}
	m.scratch.search.Start(&s.matchers, b)
	for i := range b.Count() {
		m.scratch.keys = m.scratch.search.Match(i, m.scratch.keys[:0])
		pairs += uint64(len(m.scratch.keys))
		for _, slot := range m.scratch.keys {
			d := s.slots[slot]
			if d.scratch.count == 0 {
				m.scratch.hits = append(m.scratch.hits, d)
			}
			d.scratch.add(i)
		}
	}
	m.scratch.search.End()
	if len(s.keyed) > 0 {
		m.scratch.hits = slices.DeleteFunc(m.scratch.hits, func(d *durableState) bool {
			if d.keyed() {
				pairs -= uint64(d.scratch.count)
			}
			return d.keyed()
		})
	}
	return pairs
}

// wantedIDs returns the ids of the messages in d.scratch. They are valid until the next call.
func (m *Machine) wantedIDs(d *durableState, first message.ID) []message.ID {
	m.scratch.ids = appendPositions(m.scratch.ids[:0], &d.scratch, first)
	return m.scratch.ids
}

// forgetMatches makes scratch ready for the next batch.
func (m *Machine) forgetMatches() {
	for _, d := range m.scratch.hits {
		d.scratch.clear()
	}
	m.scratch.hits = m.scratch.hits[:0]
}

// full returns why s has no room for so many more messages and bytes, or "" if it has
// room. There is always room for no messages.
func (s *storeState) full(messages, bytes uint64) string {
	if messages == 0 {
		return ""
	}
	return s.passes(volume{messages, bytes})
}

// passes returns which limit s passes if it grows by so much, or "" if it passes none.
func (s *storeState) passes(more volume) string {
	switch {
	case more.messages > 0 && s.spec.messageLimit > 0 && s.messages+more.messages > s.spec.messageLimit:
		return fmt.Sprintf("store %q holds %d messages; %d more pass message_limit %d",
			s.spec.name, s.messages, more.messages, s.spec.messageLimit)
	case more.bytes > 0 && s.spec.byteLimit > 0 && s.bytes+more.bytes > s.spec.byteLimit:
		return fmt.Sprintf("store %q holds %d bytes; %d more pass byte_limit %d",
			s.spec.name, s.bytes, more.bytes, s.spec.byteLimit)
	}
	return ""
}

// gain adds pending messages to d by calling add. last is the highest of them.
func (m *Machine) gain(d *durableState, last message.ID, add func() uint64) {
	d.touch()
	if d.handing && d.pending.Len() <= caughtUp && !d.ranked() {
		d.watermark = max(d.watermark, last)
	}
	n := add()
	d.matched += n
	m.events.touch(d)
	if d.rules != nil {
		m.gained(d, last, n)
	}
}
