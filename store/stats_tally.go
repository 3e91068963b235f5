package store

import "github.com/perdure/perdure/message"

// Tally counts what has happened to the messages of a store or durable while the machine was
// counting. It is not part of the state: no page, hash or result depends on it.
//
// Only leaders count. So the tallies of all replicas add up to what happened once, and the
// tally of a store does not fall when one of its durables is deleted.
type Tally struct {
	Published, PublishedBytes uint64 // only of a store
	// Unwanted are the published messages that the store has dropped. They include UnwantedFromLinks.
	Unwanted, UnwantedFromLinks uint64

	Delivered, Redelivered uint64 // Delivered includes Redelivered
	Acknowledged           uint64
	Dropped                [Superseded + 1]uint64 // by Why
}

// durableTally is the tally of a durable, and a measure of its recent deliveries.
type durableTally struct {
	Tally
	taken  *Tally // as in storeState
	recent uint64 // deliveries; halved for each second since at
	at     int64
}

// Count starts or stops counting.
func (m *Machine) Count(on bool) { m.counting = on }

// Tallies returns a number that changes whenever the machine counts something.
func (m *Machine) Tallies() uint64 { return m.tallies }

// tallied reports whether to count for d, and makes room for that. The hidden durable of a store
// with retention does not count.
func (m *Machine) tallied(d *durableState) bool {
	if !m.counting || d.internal() {
		return false
	}
	if d.tally == nil {
		d.tally = new(durableTally)
	}
	m.tallies++
	return true
}

func (m *Machine) tallyPublished(s *storeState, messages uint64, bytes int) {
	if m.counting {
		m.tallies++
		s.tally.Published += messages
		s.tally.PublishedBytes += uint64(bytes)
	}
}

func (m *Machine) tallyAcknowledged(d *durableState, n uint64) {
	if m.tallied(d) {
		d.tally.Acknowledged += n
		d.store.tally.Acknowledged += n
	}
}

func (m *Machine) tallyDropped(d *durableState, why Why, n uint64) {
	if why <= Superseded && m.tallied(d) {
		d.tally.Dropped[why] += n
		d.store.tally.Dropped[why] += n
	}
}

// TallyPassed counts a batch that the leader has passed to subscribers without storing it.
func (m *Machine) TallyPassed(store, messages uint64, bytes int) {
	if s := m.store(store); s != nil {
		m.tallyPublished(s, messages, bytes)
	}
}

// TallyDelivered counts messages that the leader has handed out. again says how many of them
// may have been delivered before.
func (m *Machine) TallyDelivered(durable, messages, again uint64) {
	d := m.byID[durable]
	if d == nil || !m.tallied(d) {
		return
	}
	t := d.tally
	t.Delivered, t.Redelivered = t.Delivered+messages, t.Redelivered+again
	d.store.tally.Delivered += messages
	d.store.tally.Redelivered += again
	t.recent, t.at = Durable{d}.Recent(m.time)+messages, m.time
}

// Tally returns what the machine has counted for the store.
func (v Store) Tally() Tally { return v.s.tally }

// Size returns the accounted messages and bytes of the store.
func (v Store) Size() (messages, bytes uint64) { return v.s.messages, v.s.bytes }

// Stamp returns the cluster time at which a message was published, or 0 if the store does not have it.
func (v Store) Stamp(id message.ID) int64 {
	if b, ok := v.s.index.get(id); ok {
		return b.stamp
	}
	return 0
}

// Tally returns what the machine has counted for the durable.
func (v Durable) Tally() Tally {
	if v.d.tally == nil {
		return Tally{}
	}
	return v.d.tally.Tally
}

// TakeTally returns what the machine has counted for the store since the previous call. Only the
// history of the server calls it.
func (v Store) TakeTally() Tally { return v.s.tally.take(&v.s.taken) }

// TakeTally is [Store.TakeTally] for a durable.
func (v Durable) TakeTally() Tally {
	if v.d.tally == nil {
		return Tally{}
	}
	return v.d.tally.take(&v.d.tally.taken)
}

// take returns what t has beyond taken, and sets taken to t.
func (t *Tally) take(taken **Tally) Tally {
	if *t == (Tally{}) {
		return Tally{}
	}
	if *taken == nil {
		*taken = new(Tally)
	}
	was := **taken
	**taken = *t
	more := Tally{
		Published: t.Published - was.Published, PublishedBytes: t.PublishedBytes - was.PublishedBytes,
		Unwanted: t.Unwanted - was.Unwanted, UnwantedFromLinks: t.UnwantedFromLinks - was.UnwantedFromLinks,
		Delivered: t.Delivered - was.Delivered, Redelivered: t.Redelivered - was.Redelivered, Acknowledged: t.Acknowledged - was.Acknowledged,
	}
	for why, n := range t.Dropped {
		more.Dropped[why] = n - was.Dropped[why]
	}
	return more
}

// Recent returns roughly how many messages were delivered in the two seconds before a cluster time.
func (v Durable) Recent(now int64) uint64 {
	const second = 30 // bits of nanoseconds
	if v.d.tally == nil {
		return 0
	}
	return v.d.tally.recent >> max(now>>second-v.d.tally.at>>second, 0)
}
