package store

import (
	"encoding/binary"
	"fmt"

	"google.golang.org/protobuf/proto"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
)

// A transaction publishes batches and settles messages, under conditions. Everything happens in
// one entry, or nothing does.
//
// Unlike a refused batch, a refused transaction takes its sequence, and the session remembers
// the refusal. So the transactions of a session may be sent without waiting for answers, and a
// repeated one gets the same answer. Session 0 detects no duplicates.

// transactHeader is the length of a transaction up to its head: the header of a
// Publish with store 0, and the length of the head.
const transactHeader = publishHeader + 4

// AppendTransact appends a Transact with its batches.
func AppendTransact(dst []byte, session uint64, attempt uint32, sequence uint64, t *statepb.Transact, batches ...[]byte) []byte {
	head, err := proto.MarshalOptions{Deterministic: true}.Marshal(t)
	if err != nil {
		head = []byte{0} // as in appendProto
	}
	dst = appendSequenced(dst, kindTransact, 0, session, attempt, sequence)
	dst = append(binary.LittleEndian.AppendUint32(dst, uint32(len(head))), head...)
	for _, b := range batches {
		dst = append(dst, b...)
	}
	return dst
}

// transaction is a decoded Transact.
type transaction struct {
	*statepb.Transact
	batches [][]byte
	at      []uint32 // of the batches in the command
	command []byte
	session uint64
	belated bool // see Machine.inherit

	// A transaction with one batch finds its matches only once: matched says that scratch has
	// them, and pairs is their number.
	matched bool
	pairs   uint64

	plans []*roomPlan // only if a store is too full for the batches alone
}

// splitTransact returns the head of a Transact, and what follows it.
func splitTransact(c []byte) (head *statepb.Transact, rest []byte, ok bool) {
	if len(c) < transactHeader {
		return nil, nil, false
	}
	n := uint64(binary.LittleEndian.Uint32(c[publishHeader:]))
	if rest = c[transactHeader:]; n > uint64(len(rest)) {
		return nil, nil, false
	}
	head = new(statepb.Transact)
	return head, rest[n:], proto.Unmarshal(rest[:n], head) == nil
}

func decodeTransact(c []byte) (t transaction, ok bool) {
	head, rest, ok := splitTransact(c)
	if !ok {
		return t, false
	}
	t.Transact, t.command = head, c
	at := uint32(len(c) - len(rest))
	for _, p := range t.Posts {
		if uint64(at)+uint64(p.Bytes) > uint64(len(c)) {
			return t, false
		}
		t.batches, t.at = append(t.batches, c[at:at+p.Bytes]), append(t.at, at)
		at += p.Bytes
	}
	for _, s := range t.Settles {
		if len(s.Ranges)%2 != 0 {
			return t, false
		}
	}
	return t, int(at) == len(c)
}

// rangesOf returns the ids that s settles.
func rangesOf(s *statepb.SettleIn) (list []Range) {
	for i := 0; i+1 < len(s.Ranges); i += 2 {
		list = append(list, Range{message.ID(s.Ranges[i]), message.ID(s.Ranges[i+1])})
	}
	return list
}

// transact applies a Transact.
func (m *Machine) transact(c []byte, index uint64, offset uint32) (Result, error) {
	p, ok := decodePublish(c[:min(len(c), transactHeader)])
	t, whole := decodeTransact(c)
	if !ok || !whole {
		return invalid("transaction is cut off or does not decode"), nil
	}
	if p.session == 0 {
		return m.carryOutOnce(&t, index, offset)
	}
	t.session = p.session
	x := m.sessions.byID[p.session]
	if x == nil {
		return Result{Code: SessionUnknown, Session: p.session, Detail: fmt.Sprintf("session %d is not open", p.session)}, nil
	}
	m.useSession(x)
	r, err := m.transactIn(x, &t, p, index, offset)
	r.Session, r.Last, r.Attempt = x.id, x.last, x.attempt
	return m.markGone(&t, r), err
}

// transactIn decides whether t is new, repeated or out of order in session x.
func (m *Machine) transactIn(x *session, t *transaction, p publication, index uint64, offset uint32) (Result, error) {
	if p.sequence <= x.last {
		return m.repeatedTransaction(x, t, p.sequence), nil
	}
	switch {
	case p.attempt < x.attempt || p.attempt == x.attempt && x.closed:
		return Result{Code: Aborted, Detail: fmt.Sprintf("attempt %d is over", p.attempt)}, nil
	case p.sequence != x.last+1:
		return Result{Code: SequenceGap, Detail: fmt.Sprintf("sequence %d follows %d", p.sequence, x.last)}, nil
	}
	x.attempt, x.closed = p.attempt, false
	r, err := m.carryOutOnce(t, index, offset)
	if m.suspended {
		x.closed = true // nothing was decided, and a copy that comes later must not be carried out
		return r, err
	}
	x.record(p.sequence, outcome{first: r.First, sum: t.sum(m.level), count: r.Count, interested: r.Interested, refused: r.Code, posts: r.Posts})
	return r, err
}

// carryOut applies t, or returns why that is not possible.
func (m *Machine) carryOut(t *transaction, index uint64, offset uint32) (Result, error) {
	if r := m.possible(t); r.Code != OK {
		return r, nil
	}
	r, before := Result{Posts: noPosts}, 0
	var dropped []byte
	for i, p := range t.Posts {
		how := m.posting(t, p)
		how.decided, how.control, how.before, how.matched, how.pairs = true, true, before, t.matched, t.pairs
		a := m.accept(m.store(p.Store), t.batches[i], index, offset+t.at[i], how)
		if a.result.Code != OK {
			return r, fmt.Errorf("%w: post %d of a transaction that was possible: %s", ErrState, i, a.result.Detail)
		}
		if i == 0 {
			r, r.Posts = a.result, ""
		} else {
			r.Interested = r.Interested || a.result.Interested
		}
		if part := &a.result; len(t.Posts) > 1 && (!part.Interested || part.Unwanted != "") {
			dropped = appendMarks(dropped, before, int(part.Count), func(i int) bool { return !part.Interested || part.Unwanted.Has(i) })
		}
		r.Posts, before = r.Posts.with(a.result.First), before+int(a.result.Count)
	}
	if r.Interested && dropped != nil {
		r.Unwanted = Marks(dropped)
	}
	m.noteAliases(m.store(t.Resent.GetStore()), t.Resent.GetAliases()...)
	for _, c := range t.Removes {
		had, err := m.removeKeys(c)
		if err != nil {
			return r, err
		}
		r.Removed += had
	}
	for _, s := range t.Settles {
		d := m.byID[s.Durable]
		if d == nil {
			continue // the durable was deleted with its messages
		}
		for _, at := range rangesOf(s) {
			if s.Why > 0 {
				n, err := m.drop(d, at.First, at.Last, Why(s.Why-1))
				if err != nil {
					return r, err
				}
				r.Last += n
				continue
			}
			n, err := m.acknowledge(d, at)
			if err != nil {
				return r, err
			}
			if n > 0 {
				m.events.lose(d.id, at)
			}
		}
	}
	for _, p := range t.plans {
		if err := m.giveUp(p); err != nil {
			return r, err
		}
	}
	return r, nil
}

// possible returns why t cannot be carried out, or a result that is OK.
func (m *Machine) possible(t *transaction) Result {
	if m.suspended {
		return isSuspended("no transaction is carried out")
	}
	for _, f := range t.Fences {
		if r := m.fence(f); r.Code != OK {
			return r
		}
	}
	for _, c := range t.Conditions {
		if r := m.holds(c); r.Code != OK {
			return r
		}
	}
	for _, c := range t.Removes {
		if r := m.mayRemove(c); r.Code != OK {
			return r
		}
	}
	if r := m.maySettle(t); r.Code != OK {
		return r
	}
	if r := m.inherit(t); r.Code != OK {
		return r
	}
	return m.mayPost(t)
}

// maySettle returns why the messages that t acknowledges or removes cannot leave, or a result that is OK.
func (m *Machine) maySettle(t *transaction) Result {
	if t.Load != nil && *t.Load != m.LastLoad() {
		return Result{Code: Conflict, Detail: "a saved state was loaded since the messages were delivered"}
	}
	for _, s := range t.Settles {
		d := m.byID[s.Durable]
		if d == nil && s.Strict {
			return noDurable(s.Durable)
		}
		if d != nil && s.Rewinds != nil && *s.Rewinds != (Durable{d}).Rewinds() {
			return Result{Code: Conflict, Durable: d.id, Detail: fmt.Sprintf("durable %q was rewound since the messages were delivered", d.name)}
		}
		if s.Why > uint32(whys) {
			return invalid(fmt.Sprintf("messages are not removed for reason %d", s.Why))
		}
		for _, at := range rangesOf(s) {
			if at.First == 0 || at.First > at.Last {
				return invalid(fmt.Sprintf("messages from %v to %v", at.First, at.Last))
			}
			if s.Strict && !d.wantsAll(at) {
				return Result{Code: Conflict, Durable: s.Durable, Detail: fmt.Sprintf("not all messages from %v to %v are pending in durable %q", at.First, at.Last, d.name)}
			}
			if s.Strict && s.Why == 0 && m.rejected(d, at) {
				detail := fmt.Sprintf("durable %q has given up a message from %v to %v after a rejection", d.name, at.First, at.Last)
				return Result{Code: Conflict, Durable: s.Durable, Detail: detail}
			}
		}
	}
	return Result{}
}

// markGone tells a conflict after which another try may succeed from one after which none can. If a key has changed and the
// delivery is gone too, the second counts. A session does not remember the mark, so a repeat gets that of the present state.
func (m *Machine) markGone(t *transaction, r Result) Result {
	if r.Code != Conflict || r.KeyReused || len(t.Settles) == 0 {
		return r
	}
	if gone := m.maySettle(t); gone.Code == Conflict {
		r.Gone, r.Detail = true, gone.Detail
	}
	return r
}

// mayPost returns why the batches of t cannot be stored, or a result that is OK.
func (m *Machine) mayPost(t *transaction) Result {
	messages, bytes := map[*storeState]uint64{}, map[*storeState]uint64{} // for look-ups only
	var tight *storeState                                                 // would pass its limits; of several, one that cannot give way
	var demands []demand
	added, before := m.additionsOf(t), 0
	for i, p := range t.Posts {
		s, only := m.store(p.Store), m.byID[p.Durable]
		switch {
		case s == nil:
			return noStore(p.Store)
		case p.Durable != 0 && only == nil:
			return noDurable(p.Durable)
		case p.Map != 0 && m.rules.independent[s.id] && m.onlyFor(p) == nil:
			return noDurable(p.Map)
		case only != nil && (only.store != s || only.options.Kind.Keyed()):
			return invalid(fmt.Sprintf("durable %q does not take single messages of store %q", only.name, s.spec.name))
		}
		if r := m.access.of(s.id); r != nil {
			return r.Refuses("nothing is published")
		}
		b, err := message.OpenBatch(t.batches[i])
		if err != nil {
			return Result{Code: Corrupt, Detail: fmt.Sprintf("post %d: %v", i, err)}
		}
		n := uint64(b.Count())
		if n == 0 || s.counter+n > message.MaxCounter-message.MaxBatchMessages*uint64(len(t.Posts)) {
			return Result{Code: Corrupt, Detail: fmt.Sprintf("%d messages after id %v", n, s.last())}
		}
		how := m.posting(t, p)
		if how.recovery != nil {
			if r := m.mayRecover(s, how.recovery, b.Count()); r.Code != OK {
				return r
			}
		}
		pairs := m.wants(s, b, s.last()+1, how)
		if r := m.refuseUnwanted(s, b, &how); r.Code != OK {
			return r
		}
		how.before = before
		before += b.Count()
		if why := m.undeliverable(s, b, &how); why != "" {
			return Result{Code: Undeliverable, Detail: why}
		}
		sizes := m.sized(s, b)
		if r := m.mayAdd(added, s, &how, &sizes); r.Code != OK {
			return r
		}
		demands = m.demands(demands, s, &how, &sizes)
		stored := min(n, pairs)
		messages[s] += stored
		bytes[s] += stored * share(uint64(len(t.batches[i])), n)
		var detail string
		if m.level < LevelRoom {
			detail = m.full(s, messages[s], bytes[s])
		} else if !m.passesLimits(t) {
			detail = m.passes(s, volume{messages[s], bytes[s]})
			if detail != "" && (tight == nil || m.mayGiveUp(tight)) {
				tight = s
			}
		}
		if t.matched, t.pairs = len(t.Posts) == 1 && detail == "", pairs; !t.matched {
			m.forgetMatches()
		}
		if m.level < LevelRoom && detail != "" && !m.makeRoom(s, messages[s], bytes[s]) {
			return m.noteFull(s, storeFull(OfStore, detail))
		}
	}
	if r := refusal(demands, t.Settles); r.Code != OK {
		m.forgetMatches()
		return m.noteFull(nil, r)
	}
	if tight != nil {
		var why string
		if t.plans, why = m.planRoom(t); why != "" {
			return m.noteFull(tight, storeFull(t.limit(), why))
		}
		if added != nil {
			return t.keepsRetained()
		}
	}
	return Result{}
}

// wantsAll reports whether all messages of r are pending in d.
func (d *durableState) wantsAll(r Range) bool {
	first, n, ok := d.pending.NextRun(r.First)
	return ok && first == r.First && n > uint64(r.Last-r.First)
}

// holds returns why a condition does not hold, or a result that is OK.
func (m *Machine) holds(c *statepb.Condition) Result {
	if c.Durable != 0 {
		return m.heldKey(c)
	}
	s := m.store(c.Store)
	switch {
	case s == nil:
		return noStore(c.Store)
	case !s.endsWith(message.ID(c.LastId)):
		return Result{Code: Conflict, First: s.newest(), Detail: fmt.Sprintf("the last message of store %q is %v, not %v", s.spec.name, s.newest(), message.ID(c.LastId))}
	}
	return Result{}
}

// Posts has the id of the first message of each batch of a transaction. It is a string so that
// results can be compared.
type Posts string

// noPosts belongs to a transaction that only settles messages.
const noPosts Posts = "-"

func (p Posts) with(id message.ID) Posts {
	return Posts(binary.LittleEndian.AppendUint64([]byte(p), uint64(id)))
}

// IDs returns the ids.
func (p Posts) IDs() (ids []message.ID) {
	for b := []byte(p); len(b) >= 8; b = b[8:] {
		ids = append(ids, message.ID(binary.LittleEndian.Uint64(b)))
	}
	return ids
}
