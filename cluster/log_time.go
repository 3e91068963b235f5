package cluster

import "time"

// A log has two kinds of time from LevelSteady on:
//
//   - The stamp of an entry with commands is that of the entry before it, plus the time for which the group
//     has had a leader since. Only monotonic clocks measure that. A machine adds these differences up, and
//     runs its durations in the sum.
//   - An entry without commands is a correction. It sets the stamp, in either direction, and no time passes.
//     The leader logs one before an entry whose stamp would differ from the wall clocks.
//
// So stamps follow the wall clocks, and no wall clock has an effect on a duration.

// LevelSteady is the level from which a log has corrections of its time.
const LevelSteady = 2

// How far a stamp may be from the wall clocks without a correction. The median of the clocks is too low while
// messages are slow, so a stamp may be further ahead than behind.
const (
	mostBehind = int64(20 * time.Millisecond)
	mostAhead  = int64(100 * time.Millisecond)
)

// MostTimeError is how far the time of a group may differ from the wall clocks before it counts as wrong.
const MostTimeError = 5 * time.Second

// unlogged measures the time with a leader that has passed since the last stamp that a replica has applied.
// It may be too low, but never too high: so nothing is due early.
type unlogged struct {
	before int64 // under earlier leaders
	since  int64 // Now.Mono from which the present leader's time counts
}

// turn notes that the replica has another leader now, or none. It has heard the last one until contact.
func (u *unlogged) turn(contact int64, now Now) {
	*u = unlogged{before: u.before + max(0, contact-u.since), since: now.Mono}
}

// steady reports whether the applied state has LevelSteady.
func (r *Replica) steady() bool {
	m, ok := r.machine.(Extended)
	return ok && m.StateLevel() >= LevelSteady
}

// steadyStamp returns the stamp of an entry that the leader would seal now, and the time that has passed since the last one.
func (r *Replica) steadyStamp(now Now) (stamp, passed int64) {
	passed = max(0, now.Mono-r.sealMono)
	behind := mostBehind
	if r.sealMono == 0 { // the time without a leader is missing, however short it was
		passed, behind = r.unlogged.before+max(0, now.Mono-r.unlogged.since), 0
	}
	passed = max(0, passed-r.gate.heldFor) // clients had no leader meanwhile
	if stamp = r.stamp + passed; stamp < now.Wall-behind || stamp > now.Wall+mostAhead {
		stamp = max(now.Wall, passed+1) // a stamp is above 0, whatever the clocks say
	}
	return stamp, passed
}

// stampEntry returns the stamp of the entry that is being sealed. It first seals a correction, if the entry needs one.
func (r *Replica) stampEntry(now Now) int64 {
	if !r.steady() {
		r.stamp = r.nextStamp(now)
	} else if stamp, passed := r.steadyStamp(now); stamp == r.stamp+passed {
		r.stamp = stamp
	} else {
		data := SealEntry(r.term, stamp-passed)
		r.held.hold(data, sealed{bytes: len(data)})
		r.stamp = stamp
	}
	r.sealMono, r.gate.heldFor = max(now.Mono, 1), 0
	return r.stamp
}

// stampAfter returns the cluster time after this entry. before is that of the entry before it. The beginning of an era has
// the stamp 0, which changes nothing.
func (o *opened) stampAfter(before int64) int64 {
	if len(o.commands) == 0 && o.stamp > 0 {
		return o.stamp
	}
	return max(before, o.stamp)
}

// comingStamp returns the stamp of an entry that this replica would seal now, and changes nothing.
func (r *Replica) comingStamp(now Now) int64 {
	if !r.steady() {
		return r.nextStamp(now)
	}
	stamp, _ := r.steadyStamp(now)
	return stamp
}

// Time returns a time that is not before the cluster time T of an entry that this replica would
// seal now. Below LevelSteady, T is ahead of the wall clock after a leader whose clock was ahead. Call Time in a turn
// of the group.
func (g *Group) Time(now Now) int64 {
	now.Wall = max(now.Wall, g.host.latestWall())
	return max(g.replica.comingStamp(now), now.Wall)
}

// Wall returns what Now.Wall would be at this moment. Any goroutine may call it.
func (g *Group) Wall() int64 { return g.host.now().Wall }

// slowClock is the most that latestWall allows for the way of another server's time to this one.
const slowClock = int64(time.Second)

// latestWall is Now.Wall without the error of slow messages. The times of the other servers are old
// when they arrive, so their median is too low, by an amount that changes. A median that is a little
// below this server's clock may therefore rise to it at any moment.
func (h *Host) latestWall() int64 {
	now, own := h.readClocks()
	return max(now.Wall, min(own, now.Wall+slowClock))
}

// Mono returns what Now.Mono would be at this moment. Any goroutine may call it.
func (g *Group) Mono() int64 { return g.host.mono(time.Now()) }
