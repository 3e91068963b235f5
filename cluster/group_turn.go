package cluster

import (
	"fmt"
	"runtime/debug"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
)

// Bounds of a turn that runs on the goroutine which brings a message, and not on the
// loop. A larger turn may take long, and other work of that goroutine must not wait
// for it.
const (
	inlineBytes  = 32 << 10
	inlinePasses = 4
)

// turn takes what is in the inbox, feeds it to the replica and carries out the
// effects, until nothing is left to do. Only the loop calls it.
func (g *Group) turn() (stop bool, err error) {
	for first := true; ; first = false {
		g.take()
		if !first && g.taken.empty() {
			return false, nil
		}
		if _, stop, err = g.pass(false); stop || err != nil {
			return stop, err
		}
	}
}

// pass feeds what was taken to the replica and carries out the effects. write says
// that the caller will call Log.Work if waits is returned.
func (g *Group) pass(write bool) (waits, stop bool, err error) {
	now := g.host.now()
	if err := g.feed(now, &g.taken, &g.effects); err != nil {
		return false, false, err
	}
	if g.taken.stop {
		return false, true, nil
	}
	if err := g.replica.Advance(now, &g.effects); err != nil {
		return false, false, err
	}
	waits = g.perform(&g.effects, write)
	g.publish()
	// Even while more input keeps coming: a busy group must still deliver.
	g.replica.Settle(now)
	return waits, false, nil
}

// runInline runs a turn on the calling goroutine, which has just put something into
// the inbox. It does so only if no other turn is running, and the inbox and the
// proposals in flight are small. Otherwise it wakes the loop.
//
// Each hand-over of a lone message to another goroutine wakes a sleeping thread,
// which costs more than processing the message. If write is set, the calling
// goroutine also waits for the disk, in place of the append worker.
//
// The turn may apply much, write inline, or read the disk. So call runInline only
// from a goroutine for which no other group has to wait.
func (g *Group) runInline(write bool) {
	for g.tryTurn(write) {
		if !g.log.Work() {
			g.signal()
			return
		}
	}
}

// tryTurn runs a small turn if no other turn is running. It reports whether a write
// is left for Log.Work.
func (g *Group) tryTurn(write bool) (waits bool) {
	if !g.turns.TryLock() {
		g.signal() // the running turn may already have looked into the inbox for the last time
		return false
	}
	defer g.turns.Unlock()
	defer func() {
		if p := recover(); p != nil {
			g.failed = fmt.Errorf("cluster: group %s: panic: %v", g.cfg.Name, p)
			g.logger.Error("replica panicked", "err", g.failed, "stack", string(debug.Stack()))
		}
		if g.failed != nil {
			waits = false // the loop ends the group and completes pending appends
			g.signal()
		}
	}()
	more := false
	for n := 0; !waits && g.failed == nil; n++ {
		if more = n == inlinePasses || !g.takeIfSmall(); more || g.taken.empty() {
			break
		}
		waits, _, g.failed = g.pass(write)
	}
	if d := g.replica.Deadline(); d != 0 && (g.armed == 0 || d < g.armed) {
		g.armed, more = d, true
	}
	if more {
		g.signal()
	}
	return waits
}

// takeIfSmall takes what is in the inbox, unless it is too much or needs the loop.
func (g *Group) takeIfSmall() bool {
	g.taken.clear()
	g.mu.Lock()
	defer g.mu.Unlock()
	in := &g.mu.inbox
	size := g.mu.bytes
	for _, r := range in.messages {
		size += weight(r.m)
	}
	for _, w := range in.stored {
		if w.Write.Install != nil {
			return false // installing it reads the whole state
		}
	}
	if size > inlineBytes || in.ticks > 0 || len(in.snapshots) > 0 || len(in.calls) > 0 || len(in.down) > 0 || len(in.silent) > 0 || in.stop {
		return false
	}
	g.takeLocked()
	return true
}

// weight returns how many bytes of entries a message carries.
func weight(m *pb.Message) int {
	n := 0
	for _, e := range m.GetEntries() {
		n += len(e.GetData())
	}
	return n
}

// drain waits until the log has completed its writes. The next opening of the log
// must find them done.
func (g *Group) drain() {
	for g.log.Work() {
		// Nobody else would complete the writes that were left for Work.
	}
	for {
		g.mu.Lock()
		g.writing -= len(g.mu.stored)
		g.mu.stored = nil
		g.mu.Unlock()
		if g.writing <= 0 {
			return
		}
		<-g.wake
	}
}

func (in *inbox) empty() bool {
	return in.ticks == 0 && len(in.messages) == 0 && len(in.snapshots) == 0 && len(in.proposals) == 0 &&
		len(in.stored) == 0 && len(in.calls) == 0 && len(in.down) == 0 && len(in.silent) == 0 && !in.stop
}

func (g *Group) take() {
	g.taken.clear()
	g.mu.Lock()
	defer g.mu.Unlock()
	g.takeLocked()
}

// takeLocked moves the content of the inbox into taken. taken must be empty; the
// inbox gets its slices in exchange.
func (g *Group) takeLocked() { g.taken, g.mu.inbox = g.mu.inbox, g.taken }

// clear empties in and keeps its slices.
func (in *inbox) clear() {
	clear(in.messages)
	clear(in.proposals)
	clear(in.snapshots)
	clear(in.stored)
	clear(in.calls)
	*in = inbox{
		messages: in.messages[:0], snapshots: in.snapshots[:0], proposals: in.proposals[:0],
		stored: in.stored[:0], calls: in.calls[:0], down: in.down[:0], silent: in.silent[:0],
	}
}

func (g *Group) feed(now Now, in *inbox, eff *Effects) error {
	g.writing -= len(in.stored)
	if g.replica.Quiet() {
		for replica, server := range g.places.all() {
			g.replica.Hear(replica, g.host.seen(server))
		}
	}
	// Proposals go first, before anything can fail. Once the replica has them, it
	// answers them in any case.
	for _, p := range in.proposals {
		g.replica.Propose(p)
	}
	for _, w := range in.stored {
		if w.Write.Install != nil {
			g.receiving.Store(false)
		}
		if err := g.replica.Stored(w, eff); err != nil {
			return err
		}
	}
	// A delayed loop must not mistake the ticks that it missed for silence of the
	// leader. So one tick stands for all of them.
	if in.ticks > 0 {
		g.replica.Tick(now)
	}
	for _, r := range in.messages {
		g.replica.StepLent(now, r.m, r.release)
	}
	for _, s := range in.snapshots {
		g.replica.StepSnapshot(now, s.m, s.in)
		// Find out whether Raft accepts this snapshot before the next one is fed.
		if err := g.replica.Advance(now, eff); err != nil {
			return err
		}
		if !g.replica.installs {
			g.receiving.Store(false)
		}
	}
	for replica, server := range g.places.all() {
		if slices.Contains(in.down, server) {
			g.replica.PeerDown(now, replica)
		}
		if slices.Contains(in.silent, server) {
			g.replica.Silent(now, replica)
		}
	}
	for _, f := range in.calls {
		f(now)
	}
	return nil
}

func (g *Group) perform(eff *Effects, write bool) (waits bool) {
	if g.replica.seated {
		g.replica.seated = false
		g.places.set(g.replica.Seats(), g.replica.members.retired)
	}
	for _, m := range eff.Messages {
		if !g.host.send(g.places.of(m.GetTo()), g.envelope(m), m) {
			g.replica.Unreachable(m.GetTo())
		}
	}
	if write && len(eff.Writes) == 1 {
		eff.Writes[0].Write.Here = true
	}
	for _, w := range eff.Writes {
		waits = g.log.Append(w.Write, func(here bool) { g.stored(w, here) }) || waits
		g.writing++ // after Append: a write that panics never completes
	}
	for _, s := range eff.Snapshots {
		g.send(s)
	}
	clear(eff.Messages)
	clear(eff.Writes)
	*eff = Effects{Messages: eff.Messages[:0], Writes: eff.Writes[:0]}
	return waits
}

// stored puts a completed write into the inbox. If here is set, the caller looks into
// the inbox next anyway, so the loop is not woken.
func (g *Group) stored(w StorageWrite, here bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.stored = append(g.mu.stored, w)
	if !here {
		g.signal()
	}
}
