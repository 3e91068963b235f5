package cluster

import (
	"context"
	"time"
)

// A snapshot must leave processor, disk and network to clients. How much that is, depends on
// the machine and on its load. So the sender measures what a client would notice: how long
// its group takes to begin a turn. It rests for a multiple of that time. On an idle machine
// it hardly rests at all.
//
// The log grows meanwhile. If it outruns the snapshot, the next one resumes it and has to
// bring what has come since. That ends only if the log grows more slowly than the snapshot.
// So the sender first stops resting, and then holds new proposals back from time to time.
const (
	// paceEvery is how much is sent between two measurements.
	paceEvery = 1 << 20
	// restFactor is how much longer than the group's delay the sender rests. It rests no
	// longer than it has worked, so that a snapshot gets ahead on the busiest machine.
	restFactor = 8
	// paceMost bounds each rest. Work that took longer was waiting for something else.
	paceMost = 100 * time.Millisecond
	// restLead / leadPer is how many times faster than the log a snapshot must be. If it is
	// slower, the sender does not rest.
	restLead = 6
	// holdLead / leadPer is the same for holding proposals back.
	holdLead = 5
	leadPer  = 4
	// holdMost bounds what must be sent before proposals are let in again, so that they wait
	// for a moment only.
	holdMost = 16 << 20
	// holdTime bounds how long proposals are held back at a time, even if the receiver takes
	// nothing more.
	holdTime = 100 * time.Millisecond
)

// pace decides how long the sender of a snapshot rests, and whether it holds proposals back.
type pace struct {
	sent  uint64 // bytes of the snapshot
	grown uint64 // bytes of log that were applied meanwhile
	debt  int    // bytes to send before proposals are let in, times leadPer
}

// note records that more was sent, and that the log has grown.
func (p *pace) note(sent, grown uint64) {
	p.sent += sent
	p.grown += grown
	p.debt = min(max(0, p.debt+holdLead*int(grown)-leadPer*int(sent)), leadPer*holdMost)
}

// rest returns how long to rest. delay is how long the group took to begin a turn, and worked
// how long the sender has worked since the last rest.
func (p *pace) rest(delay, worked time.Duration) time.Duration {
	if restLead*p.grown > leadPer*p.sent {
		return 0
	}
	return min(restFactor*delay, worked, paceMost)
}

// holds reports whether to hold proposals back. keeps is how many bytes of log the leader
// keeps for others.
func (p *pace) holds(keeps uint64) bool { return p.debt > 0 && p.grown > keeps/2 }

// pacer applies a pace to the group of a snapshot's sender. One goroutine uses it.
type pacer struct {
	g       *Group
	pace    pace
	sent    int    // since the last measurement
	applied uint64 // bytes of log, at the last measurement
	rested  time.Time
	holding bool // Group.mu guards it
}

// wait is called between the pieces of a snapshot. An error ends the snapshot. resumes says
// that the next snapshot can resume this one.
func (p *pacer) wait(sent int, resumes bool) error {
	g := p.g
	if g.leader.Load() != g.cfg.ID {
		return errDeposed // the receiver would ignore the snapshot
	}
	if p.sent += sent; p.sent < paceEvery {
		return nil
	}
	asked := time.Now()
	worked := asked.Sub(p.rested)
	var applied, keeps uint64
	if err := g.Do(context.Background(), func(Now) {
		applied, keeps = g.replica.edges.total, g.replica.retention().Leader
	}); err != nil {
		return err
	}
	delay := time.Since(asked)
	p.pace.note(uint64(p.sent), applied-p.applied)
	p.sent, p.applied = 0, applied
	p.hold(resumes && p.pace.holds(keeps))
	rest := time.NewTimer(p.pace.rest(delay, worked))
	defer rest.Stop()
	defer func() { p.rested = time.Now() }()
	select {
	case <-rest.C:
		return nil
	case <-g.done:
		return ErrStopped
	}
}

// hold begins or ends holding proposals back.
func (p *pacer) hold(on bool) {
	p.g.mu.Lock()
	defer p.g.mu.Unlock()
	if on == p.holding {
		return
	}
	if p.holding = on; on {
		p.g.mu.admission.load += heldLoad
		time.AfterFunc(holdTime, func() { p.hold(false) })
		return
	}
	p.g.mu.admission.load -= heldLoad
	p.g.admit()
}

// heldLoad counts as load of the group while proposals are held back. With it, none fits.
const heldLoad = 2 * largeBytes
