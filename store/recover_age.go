package store

import (
	"slices"

	"github.com/perdure/perdure/message"
)

// A lost message grows older as if the promoted site had kept it. Its age is the one in the old site, plus the time for which
// the present store has run since the fork. The outage between the two does not count. For example, a message was 5 s old when its
// site died, and the other site was promoted an hour later. A minute after that, the message is 65 s old.
//
// Both sites may have run at once, so the time since the stamp bounds the sum.
// If the store has no time of the fork, the age is that bound without the pauses that the store's clock remembers.

// forkTime says at which time of a store a fork has ended an epoch.
type forkTime struct {
	known bool
	epoch uint16
	time  int64
}

// noteFork records that the present epoch of s ends now.
func (m *Machine) noteFork(s *storeState) {
	if m.level >= LevelForkTime {
		m.timed(s)
		s.ext.clock.touch()
		s.ext.clock.fork = forkTime{true, s.epoch, m.now(s)}
	}
}

// Age returns how old a message with a stamp was when the state was saved, in nanoseconds.
func (r *Remains) Age(id message.ID, stamp int64) int64 {
	if len(r.pages.clock.lost) == 0 {
		return max(0, r.time-stamp)
	}
	s := storeState{ext: &r.pages}
	return max(0, r.pages.clock.shift-s.born(&batch{first: id, stamp: stamp})) // a saved clock has its time in place of the shift
}

// StoreTime is a moment of one store.
type StoreTime struct {
	Now  int64 // in which the store measures durations
	time int64 // T
	fork forkTime
	lost []lost
}

// TimeOf returns the moment of the last entry in a store.
func (m *Machine) TimeOf(v Store) StoreTime {
	c := &v.s.extensions().clock
	return StoreTime{Now: m.running + c.shift, time: m.time, fork: c.fork, lost: slices.Clone(c.lost)}
}

// Since returns how long ago a delivery time was. It is negative for one in the future.
func (t StoreTime) Since(at int64) int64 { return t.time - at }

// Born returns the store's time from which the times to live of a lost message count. age is from [Remains.Age].
func (t StoreTime) Born(id message.ID, stamp, age int64) int64 {
	since := t.time - stamp - age
	if t.fork.known && t.fork.epoch == id.Epoch() {
		since = min(since, t.Now-t.fork.time)
	} else if len(t.lost) > 0 {
		since = min(since, t.Now-(stamp-lostAt(t.lost, id))-age)
	}
	return t.Now - age - max(0, since)
}
