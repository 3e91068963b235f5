package store

// Below LevelSteady, T never falls, and R follows it. These rules are frozen.

// follow takes the stamp of an entry below LevelSteady.
func (m *Machine) follow(term uint64, stamp int64) {
	now := max(m.time, stamp)
	if term == m.term && !m.suspended {
		m.running += now - m.time
		m.curb(now - m.time)
		if m.lingering {
			m.linger(now - m.time)
		}
	} else if !m.suspended {
		m.bridge(now - m.time)
	}
	m.time = now
}

// maxGap is the most that the time of the stores advances from one entry to the next. A leader logs
// an entry at least twice as often while something waits for its time, so only the time without a
// leader is longer, and the jump of a clock.
const maxGap = 60e9

// curb keeps the time of the stores from advancing by more than maxGap. The first entry of a leader has the time
// of the last one before it, so R includes the time without a leader. gap is the time since the last
// entry.
func (m *Machine) curb(gap int64) {
	if gap <= maxGap {
		return
	}
	for _, s := range m.stores {
		if s.ext != nil {
			s.ext.clock.touch()
			s.ext.clock.shift -= gap - maxGap
			m.alarms.running = 1
		}
	}
}

// bridge continues the time of the stores after a change of leader. gap is the time since the last
// entry.
func (m *Machine) bridge(gap int64) {
	for _, s := range m.stores {
		if s.ext == nil {
			continue
		}
		s.ext.clock.touch()
		s.ext.clock.shift += min(gap, maxGap)
		m.alarms.running = 1 // the leader's alarms are new
	}
	m.linger(gap)
}
