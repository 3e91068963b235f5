package store

import "github.com/perdure/perdure/message"

// A new limit may have to weigh a large backlog, and then to discard most of it. A chore does both in pieces. Each piece
// decides from the present rules and messages, so it discards nothing that fits by then. Until its piece, a message is pending like any other.
//
// A publish does twice its own share of the work. So publishers cannot outrun the chore.

// needsQuota reports whether the limits of d count with its quota.
func (d *durableState) needsQuota() bool {
	return limits(d.rules) && (d.usesQuota() || d.rules.DiscardRefuse)
}

// weighing reports whether the quota of d lacks messages that only its chore may add.
func (d *durableState) weighing() bool { return d.chore != nil && d.chore.next != 0 }

// limitLater gives d a chore, if it has none.
func (m *Machine) limitLater(d *durableState) {
	if d.chore == nil {
		d.chore = &chore{kind: choreLimit, owner: d.id, store: d.store.id}
		m.chores.add(d.chore)
	}
}

// requote follows new rules of d. If the old rules have kept a quota, that continues. Otherwise a large backlog is weighed in pieces.
func (m *Machine) requote(d *durableState, old quota, kept bool) {
	switch {
	case !d.needsQuota():
		if d.weighing() {
			m.endChore(d.chore)
		}
	case kept:
		d.quota.volume, d.quota.id = old.volume, old.id
	case m.level >= LevelPieces && d.open().Len() > m.few():
		last := d.open().Last()
		if end := m.effort.reach(&d.store.index, d.open(), Range{d.reprieve().last + 1, last}, 0); end < last {
			m.limitLater(d)
			m.chores.touch()
			d.chore.next = end + 1
		}
		d.count()
	}
}

// limitNow applies the limits of d after a command that has given it so many messages, and leaves the rest to a chore.
func (m *Machine) limitNow(d *durableState, gained uint64) error {
	e, owed := &m.effort, 2*gained
	switch {
	case d.open().Len() <= m.few():
		owed = 2*m.few() + 1
	case d.chore != nil:
		e = &effort{}
	case gained > 0:
		e = new(m.piece()) // one large message may displace many small ones
	}
	done, err := m.limitPiece(d, owed, e)
	if done {
		m.endChore(d.chore)
	} else {
		m.limitLater(d)
	}
	return err
}

// limitPiece weighs and discards messages of d: first so many as are owed, and then while e lasts.
func (m *Machine) limitPiece(d *durableState, owed uint64, e *effort) (done bool, err error) {
	if d.weighing() {
		m.weighPiece(d, owed, e)
	}
	switch {
	case d.weighing():
		return false, nil
	case !limits(d.rules) || d.rules.DiscardRefuse || m.leftToLeader(d):
		return true, nil
	case d.mayHaveBelated() && m.heldFrom(d) <= d.store.last(): // a replay may still need those that would yield
		return true, nil
	}
	if err := m.shedBelated(d, owed+m.few()); err != nil {
		return false, err
	}
	for strides := true; ; {
		if d.usesQuota() {
			d.count()
		}
		over := d.beyond(d.counting())
		if over == (volume{}) || owed == 0 && !e.left() {
			return over == volume{}, nil
		}
		n, most := over.messages, owed
		if owed == 0 {
			most = m.stride()
		}
		if n == 0 && owed == 0 && strides {
			strides = d.weighsAtMost(most, over.bytes)
			if strides {
				n = most
			}
		}
		if n == 0 {
			n = d.excessOfBatch()
		}
		if n == 0 {
			return true, nil // drop reports such damage
		}
		n = min(n, most)
		first, last := d.excess(n)
		if held := m.heldFrom(d); held <= min(last, d.store.last()) {
			return true, m.shed(d, first, held-1, Discarded) // the replay's next step applies the limits again
		}
		if owed > 0 {
			owed -= n
		} else {
			e.cover(&d.store.index, d.open(), Range{first, last}, d.keySteps())
		}
		if err := m.shed(d, first, last, Discarded); err != nil {
			return false, err
		}
	}
}

// counting is charged for a caller who has brought the quota up to date.
func (d *durableState) counting() volume {
	if d.usesQuota() {
		return d.quota.volume
	}
	return volume{messages: d.open().Len()}
}

// weighsAtMost reports whether d has n messages to give up, and the first n have at most so many bytes.
func (d *durableState) weighsAtMost(n, bytes uint64) bool {
	if d.quota.messages < n {
		return false
	}
	var sum uint64
	first, last := d.excess(n)
	d.open().Runs(first, last, func(id message.ID, k uint64) bool {
		sum += d.weigh(id, k)
		return sum <= bytes
	})
	return sum <= bytes
}

// weighPiece adds the next messages to the quota of d.
func (m *Machine) weighPiece(d *durableState, owed uint64, e *effort) {
	c, last := d.chore, d.open().Last()
	m.chores.touch()
	d.open().Runs(c.next, last, func(first message.ID, n uint64) bool {
		n = min(n, owed)
		c.next, owed = first+message.ID(n), owed-n
		return owed > 0
	})
	if e.left() && c.next <= last {
		c.next = e.reach(&d.store.index, d.open(), Range{c.next, last}, 0) + 1
	}
	if c.next > last {
		c.next = 0
	}
	d.count()
}

// loadedLimits weighs the backlogs of a loaded state, so that no later turn has to. Loading has also listed all durables for a
// check of their limits. Other replicas make no such check, so it must not do a piece here.
func (m *Machine) loadedLimits() {
	if m.level < LevelPieces {
		return
	}
	for _, d := range m.scratch.limited {
		d.quota.listed = false
		if d.needsQuota() {
			d.count()
		}
	}
	m.scratch.limited = nil
}

// resumeLimits lists all durables for a check of their limits, because a loaded replica does not know which have waited for the end of a suspension.
func (m *Machine) resumeLimits() {
	if m.level >= LevelPieces {
		for _, d := range m.durables {
			m.mayPass(d, ^message.ID(0))
		}
	}
}
