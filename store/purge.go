package store

import (
	"cmp"
	"math"
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/message"
)

// AppendPurge appends a Purge. The result's Last is the number of messages that it deleted from
// the durable, or by how many the messages of the store became fewer, as its limits count them.
func AppendPurge(dst []byte, c *statepb.Purge) []byte { return appendProto(dst, kindPurge, c) }

// distinctWork bounds the steps of [Machine.Distinct].
const distinctWork = 2 * pieceWork

// PurgePiece returns the id up to which a Purge takes only a short turn. If that holds for the whole
// of c, ok is false. So the proposer purges a large backlog in pieces, and ends with c itself.
func (m *Machine) PurgePiece(c *statepb.Purge) (last uint64, ok bool) {
	var list []*durableState
	if s := m.store(c.Store); s != nil {
		list = slices.DeleteFunc(m.durablesOf(s), func(d *durableState) bool { return d.pending.Len() == 0 })
	} else if d := m.byID[c.Durable]; d != nil {
		list = append(list, d)
	}
	end := message.ID(cmp.Or(c.Last, math.MaxUint64))
	for _, d := range list {
		e := effort{steps: max(m.piece().steps/len(list), int(m.few()))}
		if id := e.reach(&d.store.index, &d.pending, Range{message.ID(c.First), end}, d.keySteps()); id < end {
			end, ok = id, true
		}
	}
	return uint64(end), ok
}

// Distinct returns how many messages a store has up to an id. The store's own count is an upper bound: in a batch
// that is partly settled, it counts a message for each durable that wants it. If counting would take longer than a piece
// of a purge, Distinct returns that bound.
func (m *Machine) Distinct(store uint64, last message.ID) uint64 {
	s := m.store(store)
	if s == nil {
		return 0
	}
	var all durable.Pending
	work := distinctWork
	for _, d := range s.durables {
		d.pending.Runs(0, last, func(first message.ID, n uint64) bool {
			all.AddRange(first, n)
			work -= runWork
			return work > 0
		})
		if work <= 0 {
			return s.messages
		}
	}
	return all.Len()
}

// purge applies a Purge.
func (m *Machine) purge(c *statepb.Purge) (Result, error) {
	last := message.ID(c.Last)
	if last == 0 {
		last = ^message.ID(0)
	}
	s, d := m.store(c.Store), m.byID[c.Durable]
	e := m.piece() // only for the next checkpoint; the proposer has chosen the piece
	defer func() { m.spent(e) }()
	switch {
	case c.Store != 0 && s == nil:
		return noStore(c.Store), nil
	case c.Store == 0 && d == nil:
		return noDurable(c.Durable), nil
	case m.suspended:
		return isSuspended("nothing is deleted"), nil
	case c.Store == 0:
		m.skip(d, last)
		e.reach(&d.store.index, &d.pending, Range{message.ID(c.First), last}, d.keySteps())
		return m.purgeAround(d, c, last)
	}
	before, pairs := s.messages, uint64(0)
	for _, d := range m.durablesOf(s) {
		e.reach(&s.index, &d.pending, Range{0, last}, d.keySteps())
		n, err := m.drop(d, 0, last, Purged)
		if err != nil {
			return Result{}, err
		}
		pairs += n
	}
	if m.chores.in(s, choreRelease) { // the store still counts the messages that a deleted durable had too
		return Result{Last: min(pairs, before)}, nil
	}
	return Result{Last: before - s.messages}, nil
}

// purgeAround deletes the messages of d up to last that a Purge does not spare.
func (m *Machine) purgeAround(d *durableState, c *statepb.Purge, last message.ID) (Result, error) {
	r, from, spared := Result{Durable: d.id}, message.ID(0), []uint64(nil)
	if m.level >= LevelQueues {
		from, spared = message.ID(c.First), c.Spared
	}
	for ; len(spared) >= 2; spared = spared[2:] {
		if first := message.ID(spared[0]); first > from {
			n, err := m.drop(d, from, min(first-1, last), Purged)
			if r.Last += n; err != nil {
				return r, err
			}
		}
		if message.ID(spared[1]) >= last {
			return r, nil
		}
		from = max(from, message.ID(spared[1])+1)
	}
	n, err := m.drop(d, from, last, Purged)
	r.Last += n
	return r, err
}

// Selection holds those of some named messages that a durable wants.
type Selection struct {
	Messages uint64
	// Replayed is a named message that a replay has not reached yet, or 0. The replay would undo its deletion.
	Replayed message.ID

	settles []*statepb.SettleIn
	load    uint64
}

// Select finds messages of a durable by their ids, which ascend.
func (m *Machine) Select(d Durable, ids []uint64) Selection {
	in := &statepb.SettleIn{Durable: d.ID(), Why: 1 + uint32(Purged), Rewinds: new(d.Rewinds())}
	s, replay := Selection{settles: []*statepb.SettleIn{in}, load: m.LastLoad()}, d.d.extensions().record.replay
	for _, id := range ids {
		if at := message.ID(id); replay.next != 0 && replay.next <= at && at <= replay.end {
			s.Replayed = at
		}
		if !d.d.pending.Contains(message.ID(id)) {
			continue
		}
		s.Messages++
		if n := len(in.Ranges); n > 0 && in.Ranges[n-1]+1 == id {
			in.Ranges[n-1] = id
		} else {
			in.Ranges = append(in.Ranges, id, id)
		}
	}
	return s
}

// selectWork bounds the ids that SelectAll finds in its durables together. The last durable may exceed it.
const selectWork = 1 << 15

// SelectAll is Select for all durables of a store, also for its retention and its links. Messages counts each id once.
// A replay cannot undo the deletion, because the retention comes first. The selection may leave out durables, so select
// again after the deletion.
func (m *Machine) SelectAll(store uint64, ids []uint64) Selection {
	s, work := Selection{load: m.LastLoad()}, uint64(0)
	var wanted durable.Pending
	list := slices.Clone(m.durablesIn(store))
	if at := slices.IndexFunc(list, (*durableState).retains); at > 0 {
		list[0], list[at] = list[at], list[0]
	}
	for _, d := range list {
		if !d.pending.Overlaps(message.ID(ids[0]), message.ID(ids[len(ids)-1])) {
			continue
		}
		if work >= selectWork {
			break
		}
		if one := m.Select(Durable{d}, ids); one.Messages > 0 {
			s.settles, work = append(s.settles, one.settles...), work+one.Messages
			for _, r := range rangesOf(one.settles[0]) {
				wanted.AddRange(r.First, uint64(r.Last-r.First)+1)
			}
		}
	}
	s.Messages = wanted.Len()
	return s
}

// AppendPurge appends a Transact that deletes the messages. The result's Last is how many the durables still had.
// After a load, or a rewind of the durable, the result is Conflict.
func (s Selection) AppendPurge(dst []byte) []byte {
	return AppendTransact(dst, 0, 0, 0, &statepb.Transact{Settles: s.settles, Load: &s.load})
}
