package store

import (
	"math"
	"slices"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/message"
)

const (
	// expireWork bounds the work of one Advance, in steps; see budget. It always looks at the
	// first batch of each durable.
	expireWork = 16384
	// alarmStep is the grain of alarms, in nanoseconds, so that many durables with
	// different times need few commands.
	alarmStep = 100e6
)

// budget counts the work of an Advance. A step is a run of a calendar or a batch. From [LevelCalendar]
// on, each key that may be deleted is a step too, and so are four durables that get a run.
type budget struct {
	runs, others int
	whole        bool    // others count
	expiry       *effort // from LevelPieces on, it bounds the removal of expired messages too; nil below
	shares       int     // that offer has given
}

// steps returns how many steps are left.
func (b *budget) steps() int {
	if b.whole {
		return max(0, expireWork-b.runs-b.others)
	}
	return max(0, expireWork-b.runs)
}

func (b *budget) left() bool { return b.steps() > 0 }

// lateShares is how many small shares an Advance gives out after its piece. Together they are half a piece.
const lateShares = 16

// offer comes before each store and durable. If the piece is used up, it adds a share. So a mass expiry does not hold up the others.
func (b *budget) offer(piece effort) {
	if b.expiry != nil && !b.expiry.left() && b.shares < lateShares {
		b.shares++
		b.expiry.steps = piece.steps / (2 * lateShares)
	}
}

// mayExpire reports whether more messages may expire.
func (b *budget) mayExpire() bool { return b.left() && (b.expiry == nil || b.expiry.left()) }

// spend counts a run or a batch, and the other steps that it causes.
func (b *budget) spend(others int) { b.runs, b.others = b.runs+1, b.others+others }

// alarms are the times at which the leader must propose an Advance, in R and in T. They are 0 if nothing is
// due. They are not part of the state: after a start an Advance finds the next ones.
type alarms struct {
	running, time int64
	behind        bool // the last Advance has used up its steps
}

// alarm notes that something is due in s at a time of the store.
func (m *Machine) alarm(s *storeState, at int64) { m.alarmIn(at - s.ext.clock.shift) }

// alarmIn notes that something is due at a time R.
func (m *Machine) alarmIn(at int64) { m.setAlarm(at + alarmStep - (at%alarmStep+alarmStep)%alarmStep) }

// alarmSharp is alarm without the grain.
func (m *Machine) alarmSharp(s *storeState, at int64) { m.setAlarm(at - s.ext.clock.shift) }

// alarmTTL is alarm for the end of the message_ttl of d.
func (m *Machine) alarmTTL(d *durableState, at int64) {
	if d.rules.MessageTtl <= BriefTTL && m.level >= LevelFineExpiry {
		m.alarmSharp(d.store, at)
	} else {
		m.alarm(d.store, at)
	}
}

func (m *Machine) setAlarm(at int64) {
	if m.alarms.running == 0 || at < m.alarms.running {
		m.alarms.running = max(1, at)
	}
}

// Due returns after how many nanoseconds something will be due, counted from the time stamp
// of the last entry. ok is false if nothing will be. The leader then proposes an Advance.
func (m *Machine) Due() (wait int64, ok bool) {
	if !m.suspended && slices.ContainsFunc(m.chores.list, m.ready) {
		return 0, true
	}
	a := m.alarms
	if m.suspended || a.running == 0 && a.time == 0 {
		return 0, false
	}
	wait = math.MaxInt64
	if a.running != 0 {
		wait = a.running - m.running
	}
	if a.time != 0 {
		wait = min(wait, a.time-m.time)
	}
	return max(0, wait), true
}

// Behind reports whether work waits only because an Advance does one piece. The leader then proposes the next one sooner.
func (m *Machine) Behind() bool { return m.alarms.behind || len(m.chores.list) > 0 }

// advanceTo applies an Advance.
func (m *Machine) advanceTo(c *statepb.Advance) (Result, error) {
	if m.suspended {
		return Result{}, nil // nothing expires
	}
	for _, id := range c.Used {
		if d := m.byID[id]; d != nil && d.rules.GetDurableTtl() > 0 && d.store.sealed == 0 {
			r := &d.extend().record
			r.touch()
			r.used = m.now(d.store)
		}
	}
	m.alarms.running, m.alarms.time = 0, 0
	m.endLeases()
	work := budget{whole: m.level >= LevelCalendar}
	if m.level >= LevelPieces {
		work.expiry = new(m.piece())
	}
	for _, s := range m.stores {
		if s.ext == nil || s.sealed != 0 {
			continue
		}
		work.offer(m.piece())
		if err := m.applyCalendars(s, &work); err != nil {
			return Result{}, err
		}
		m.expireKeys(s, &work)
	}
	for _, d := range slices.Clone(m.durables) {
		if d.store.sealed != 0 {
			continue
		}
		if d.ext != nil && d.ext.held.Len() > 0 { // else its store may have no clock
			m.endHolds(d, &work)
		}
		if m.keepTime(d); d.rules == nil {
			continue
		}
		work.offer(m.piece())
		if err := m.expire(d, &work); err != nil {
			return Result{}, err
		}
	}
	if work.expiry != nil {
		m.spent(*work.expiry)
		m.alarms.behind = work.shares > 0 || !work.mayExpire()
	}
	return Result{}, m.doChores()
}

// expire deletes the expired messages of d. It deletes d itself if that was unused for too long.
// It sets the next alarm.
func (m *Machine) expire(d *durableState, work *budget) error {
	s := d.store
	if ttl := d.rules.DurableTtl; ttl > 0 && d.dynamic {
		// Half of the time is early enough to note that the durable still has subscribers.
		unused := m.now(s) - d.extend().record.used
		if unused >= ttl {
			m.events.Unused = append(m.events.Unused, Unused{Store: s.spec.name, Name: d.name, Messages: d.pending.Len(), TTL: ttl})
			return m.dropDurable(d)
		}
		if unused >= ttl/2 {
			m.alarm(s, m.now(s)-unused+ttl)
		} else {
			m.alarm(s, m.now(s)-unused+ttl/2)
		}
	}
	ttl := d.rules.MessageTtl
	if ttl <= 0 || d.open().Len() == 0 {
		return nil
	}
	err := m.expireRipened(d, work)
	if err != nil {
		return err
	}
	from, _, ok := d.open().NextRun(d.extensions().scanned.through + 1)
	if !ok {
		return nil
	}
	over, next := message.ID(0), int64(0)
	for id := from; ; {
		b, ok := s.index.get(id)
		if !ok {
			return nil // release reports such damage
		}
		if next = d.born(b) + ttl; next > m.now(s) || !work.mayExpire() {
			break
		}
		if b.last() >= m.heldFrom(d) {
			next = m.now(s) + alarmStep
			break
		}
		over = b.last()
		if work.expiry != nil {
			over = work.expiry.reach(&s.index, d.open(), Range{id, over}, d.keySteps())
		}
		keys := 0
		if d.keyed() {
			keys = int(d.open().Count(id, over))
		}
		work.spend(keys)
		if id, _, ok = d.open().NextRun(over + 1); !ok {
			next = 0
			break
		}
	}
	if next != 0 {
		m.alarmTTL(d, next)
	}
	if over == 0 {
		return nil
	}
	return m.expireScanned(d, Range{from, over})
}

// alarmAt notes that something is due at a time T.
func (m *Machine) alarmAt(at int64) {
	if m.alarms.time == 0 || at < m.alarms.time {
		m.alarms.time = max(1, at)
	}
}
