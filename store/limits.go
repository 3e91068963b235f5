package store

import (
	"math"
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
)

// quota is what counts for the limits of a durable, if it has a limit on bytes or a reprieve. It follows
// from the rest of the state, so it is not saved.
type quota struct {
	volume            // of the open messages after the reprieve and up to id, as accounted in the store
	id     message.ID // 0 if nothing is counted yet
	gained uint64     // messages, by the command that is being applied
	listed bool       // in scratch.limited
}

// forget makes the next check of the limits count from the beginning.
func (q *quota) forget() { q.volume, q.id = volume{}, 0 }

func limits(r *statepb.Rules) bool { return r.GetMessageLimit() > 0 || r.GetByteLimit() > 0 }

// ends reports whether the retention with these rules ever ends. Without such retention, a store
// keeps dead letters until an operator removes them.
func ends(r *statepb.Rules) bool { return r.GetMessageTtl() != 0 || limits(r) }

// mayPass notes that d has gained messages up to last, and may exceed its limits.
func (m *Machine) mayPass(d *durableState, last message.ID) {
	if last <= d.quota.id {
		d.quota.forget() // earlier messages came back: count again
	}
	if limits(d.rules) && !d.quota.listed {
		d.quota.listed = true
		m.scratch.limited = append(m.scratch.limited, d)
	}
}

// weighAll counts the bytes of d anew, because its rules or its messages are new.
func (m *Machine) weighAll(d *durableState) {
	d.quota.forget()
	m.mayPass(d, 0)
}

// relieve notes that n messages from first on leave d.
func (d *durableState) relieve(first message.ID, n uint64) {
	if d.quota.id >= first {
		d.quota.volume = d.quota.minus(d.counted(first, n))
	}
}

// relieveOpen is relieve for pending messages, of which some may be condemned.
func (d *durableState) relieveOpen(first message.ID, n uint64) {
	if d.ext == nil || d.ext.condemned.Len() == 0 {
		d.relieve(first, n)
		return
	}
	d.open().Runs(first, first+message.ID(n-1), func(id message.ID, k uint64) bool {
		d.relieve(id, k)
		return true
	})
}

// burden notes that n messages from first on come back to d.
func (d *durableState) burden(first message.ID, n uint64) {
	if d.quota.id >= first {
		d.quota.volume = d.quota.plus(d.counted(first, n))
	}
}

// counted returns the part of the n messages from first on that belongs to the quota of d.
func (d *durableState) counted(first message.ID, n uint64) volume {
	first, last := max(first, d.reprieve().last+1), min(first+message.ID(n-1), d.quota.id)
	if first > last {
		return volume{}
	}
	n = uint64(last-first) + 1
	return volume{n, d.weigh(first, n)}
}

// weigh returns the accounted bytes of the n messages from first on. All must exist.
func (x *index) weigh(first message.ID, n uint64) uint64 { return x.sum(first, n, (*batch).share) }

// sum adds up what each of the n messages from first on counts for.
func (x *index) sum(first message.ID, n uint64, each func(*batch) uint64) (bytes uint64) {
	for n > 0 {
		page, at, ok := x.find(first)
		if !ok {
			return bytes // the caller notices such damage
		}
		for list := x.pages[page].batches; n > 0 && at < len(list) && list[at].first <= first; at++ {
			k := min(n, uint64(list[at].last()-first)+1)
			bytes += k * each(&list[at])
			first, n = first+message.ID(k), n-k
		}
	}
	return bytes
}

// limit enforces the limits of the durables that gained messages. err is the result of the command
// that added them.
func (m *Machine) limit(err error) error {
	if err == nil {
		err = m.scratch.err
	}
	if m.suspended && err == nil {
		return nil // the limits apply after the suspension
	}
	// The order must not depend on how the list came about, because deletions of keys get ids.
	slices.SortFunc(m.scratch.limited, compareDurables)
	for _, d := range m.scratch.limited {
		gained := d.quota.gained
		d.quota.listed, d.quota.gained = false, 0
		switch {
		case err != nil || m.byID[d.id] != d || !limits(d.rules):
		case m.level >= LevelPieces:
			err = m.limitNow(d, gained)
		case !d.rules.DiscardRefuse:
			err = m.discard(d)
		}
	}
	m.scratch.limited, m.scratch.err = m.scratch.limited[:0], nil
	return err
}

// leftToLeader reports whether the leader must choose what d discards. It tells the leader if there is something.
func (m *Machine) leftToLeader(d *durableState) bool {
	if !m.trims(d) || !d.mayBeHeld() {
		return false
	}
	if d.usesQuota() {
		d.count() // so that the leader does not count again and again
	}
	if m.Overfull(Durable{d}) {
		m.events.Overfull = append(m.events.Overfull, d.id)
	}
	return true
}

// discard removes all messages of d that exceed its limits. Only entries below [LevelPieces] use it.
func (m *Machine) discard(d *durableState) error {
	r, n := d.rules, d.open().Len()
	if d.reprieve().last != 0 {
		d.count()
		n = d.quota.messages
	}
	if r.MessageLimit > 0 && n > r.MessageLimit {
		first, last := d.excess(n - r.MessageLimit)
		if err := m.shed(d, first, last, Discarded); err != nil {
			return err
		}
	}
	if r.ByteLimit == 0 {
		return nil
	}
	d.count()
	for d.quota.bytes > r.ByteLimit && d.quota.messages > 0 {
		n := d.excessOfBatch()
		if n == 0 {
			return nil // drop reports such damage
		}
		first, last := d.excess(n)
		if err := m.shed(d, first, last, Discarded); err != nil {
			return err
		}
	}
	return nil
}

// excessOfBatch returns how many messages d gives up of its next batch, because its quota passes its limit on bytes.
// It returns 0 if the index lacks that batch.
func (d *durableState) excessOfBatch() uint64 {
	id, _, _ := d.open().NextRun(d.reprieve().last + 1)
	if d.rules.DiscardNewest {
		id = d.open().Last()
	}
	b, ok := d.store.index.get(id)
	if !ok {
		return 0
	}
	each := max(1, d.weightOf(b))
	return max(1, min((d.quota.bytes-d.rules.ByteLimit+each-1)/each, d.open().Count(b.first, b.last())))
}

// count adds the messages to the quota of d that it lacks.
func (d *durableState) count() { d.quota = d.wholeQuota() }

// wholeQuota returns the quota of d with the messages that it lacks, as far as a chore has come.
func (d *durableState) wholeQuota() quota {
	q, last := d.quota, ^message.ID(0)
	if d.weighing() {
		last = d.chore.next - 1
	}
	d.open().Runs(max(q.id, d.reprieve().last)+1, last, func(first message.ID, n uint64) bool {
		q.volume = q.plus(volume{n, d.weigh(first, n)})
		q.id = first + message.ID(n-1)
		return true
	})
	return q
}

func (d *durableState) usesQuota() bool { return d.rules.GetByteLimit() > 0 || d.reprieve().last != 0 }

// charged returns what counts for the limits of d. Without a limit on bytes, it may lack the bytes.
func (d *durableState) charged() volume {
	if d.usesQuota() {
		return d.wholeQuota().volume
	}
	return volume{messages: d.open().Len()}
}

// Room is what a durable can gain before its limits discard a message.
type Room struct{ messages, bytes uint64 }

// Room returns the room that the limits of the durable leave now.
func (v Durable) Room() Room {
	d, room := v.d, Room{math.MaxUint64, math.MaxUint64}
	if d.weighing() {
		return Room{} // it is not known yet
	}
	held := d.charged()
	if limit := d.rules.GetMessageLimit(); limit > 0 {
		room.messages = limit - min(limit, held.messages)
	}
	if limit := d.rules.GetByteLimit(); limit > 0 {
		room.bytes = limit - min(limit, held.bytes)
	}
	return room
}

// Holds reports whether a batch with n messages and this size fits into the room. n is at least 1.
func (r Room) Holds(n, size uint64) bool { return n <= r.messages && n*share(size, n) <= r.bytes }

// excess returns the range of the n messages that d gives up first.
func (d *durableState) excess(n uint64) (first, last message.ID) {
	if d.rules.DiscardNewest {
		return d.open().At(d.open().Len() - n), ^message.ID(0)
	}
	if d.reprieve().last == 0 {
		return 0, d.open().At(n - 1)
	}
	first = d.reprieve().last + 1
	d.open().Runs(first, ^message.ID(0), func(id message.ID, k uint64) bool {
		k = min(k, n)
		last, n = id+message.ID(k-1), n-k
		return n > 0
	})
	return first, last
}

// makeRoom removes messages that a full store only retains, the oldest first, and reports whether
// there is room for so many more messages and bytes. It removes a little more than that, so that
// the next batches need not search again.
//
// Only entries below [LevelRoom] use it, and their effect must never change.
func (m *Machine) makeRoom(s *storeState, messages, bytes uint64) bool {
	all := m.byID[allBit|s.id]
	if all == nil || s.crammed || !ends(all.rules) {
		return false
	}
	if l := s.spec; l.messageLimit > 0 && messages > l.messageLimit || l.byteLimit > 0 && bytes > l.byteLimit {
		return false // an empty store has no room for them either
	}
	moreMessages, moreBytes := messages+s.spec.messageLimit/64, bytes+s.spec.byteLimit/64
	freed := false
	for id, _, ok := all.pending.NextRun(0); ok; {
		found, there := s.index.get(id)
		if !there {
			return false // drop reports such damage
		}
		b := *found
		// Messages that others want too stay in the store, so removing them does not help.
		if b.live-all.pending.Count(b.first, b.last()) < uint64(b.count) {
			if _, err := m.drop(all, b.first, b.last(), Discarded); err != nil {
				m.scratch.err = err
				return false
			}
			if freed = true; s.full(moreMessages, moreBytes) == "" {
				return true
			}
		}
		id, _, ok = all.pending.NextRun(b.last() + 1)
	}
	s.crammed = !freed
	return s.full(messages, bytes) == ""
}
