package cluster

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// A group with a closed gate confirms only what a majority of its standbys has, too. Standbys are
// learners, so Raft does not wait for them. The leader does that around Raft:
//
//   - It lets Raft count an acknowledgement of a voter, also its own, only as far as the gate has
//     passed. So the gate holds back the commit, and no follower applies anything early.
//   - It sends an entry to a learner only when the entry is chosen: a majority of the voters has
//     stored it, and the leader's first entry. No later leader replaces a chosen entry. So a
//     promotion may keep a standby's whole log, even if the old site has continued after a release.
//   - It gives Raft a request for a read index only after the gate's majority has answered a
//     heartbeat that left after the request came.
//   - It has a quorum only while it hears the gate's majority.
//
// A promotion stops a majority of the standbys, so the old site never passes the gate again. No
// clock takes part in that.
//
// A leader obeys the newest gate in its log, applied or not. standby_gate_change.go says how gates change, and
// standby_gate_admission.go how lost standbys return.

// ErrHeld means that nothing happened: the leader lacks the standbys that its gate needs.
var ErrHeld = errors.New("cluster: a majority of the standby site does not answer, or does not store")

// gatekeeper is a replica's part in the gate.
type gatekeeper struct {
	logged bool // the log has had a gate, so checkpoints write its page
	want   Gating
	watch
}

// watch is what a leader knows of the gate. Other replicas have the zero value.
type watch struct {
	active    bool // the newest or the applied gate is closed, or a change is under way
	newest    Gate
	unapplied int    // gates in the log
	reseats   bool   // this leader has proposed a change of the members, and has not applied it
	first     uint64 // the index of this leader's first entry
	stored    uint64 // the last index on its own disk
	opens     uint64 // the index from which its log has the last release; math.MaxUint64 until Raft has told it
	counts    uint64 // Raft gets acknowledgements of voters up to here
	looked    int64  // Mono of the last keepGate
	heldFor   int64  // how long the gate has held since the last stamp
	chosen    uint64
	passed    uint64
	moved     int64 // Mono at which the gate last passed more, or had nothing to pass
	held      bool  // see Status.Held

	excused uint64 // the gate passes up to here now, because it excuses lost standbys; 0 if it does not
	owed    uint64 // it has done so up to here, and holds until the standbys have that entry

	delayed []*pb.Message // appends to learners, in order

	reads    []gatedRead
	round    uint64            // of the last probe
	answered map[uint64]uint64 // replica id -> the newest round that it has answered
}

// gatedRead is a request for a read index that waits for the answers to a round of probes.
type gatedRead struct {
	round uint64
	m     *pb.Message
}

// takeGate is called when this replica is elected. Its term is on disk, and so are all entries that
// it got before. Its first entry is not written yet.
func (r *Replica) takeGate() error {
	g := &r.gate
	g.watch = watch{newest: r.members.gate, moved: r.now.Mono}
	gates, last, err := g.newest.follow(r.log, r.applied)
	if err != nil {
		return fmt.Errorf("cluster: group %d: look for the gate: %w", r.opts.Group, err)
	}
	g.unapplied, g.first = gates, last+1
	g.active = (gates > 0 || !r.members.gate.Open()) && !r.opts.Alone
	return nil
}

func (r *Replica) applyGate(e *pb.Entry) error {
	g := &r.gate
	g.logged, g.unapplied, r.recent = true, max(0, g.unapplied-1), recent{}
	return r.members.gate.decode(e.GetData()[entryHeaderSize:])
}

// released reports whether an operator has released the newest gate.
func (g *gatekeeper) released() bool { return g.want.Releases > g.newest.Releases && !g.newest.Open() }

// obeyed returns the sets that this leader must wait for.
func (r *Replica) obeyed() [][]uint64 {
	if r.gate.released() || r.haste.NoGate {
		return nil
	}
	return r.gate.newest.Sets
}

// keepGate lets everything go on that waited for the gate, as far as it may now.
func (r *Replica) keepGate(now Now, eff *Effects) {
	g := &r.gate
	if !g.active {
		return
	}
	g.chosen = min(reached(r.confState.GetVoters(), r.stores), reached(r.confState.GetVotersOutgoing(), r.stores))
	if g.chosen < g.first {
		g.chosen = 0
	}
	passed := r.gateReached(r.stores)
	if passed > g.passed || passed >= g.chosen {
		g.moved = now.Mono
	}
	if g.held {
		g.heldFor += now.Mono - g.looked
	}
	g.passed, g.looked = passed, now.Mono
	g.held = !r.hearsGate(now) || now.Mono-g.moved > r.opts.electionTimeout()
	if g.active = g.unapplied > 0 || !r.members.gate.Open(); !g.active {
		g.chosen = math.MaxUint64 // each entry that is not chosen follows the open gate
	}
	// Raft commits nothing by acknowledgements below the first entry of its term. It needs them to
	// bring a follower up to date.
	g.excused = r.excuse(now)
	commits := max(passed, g.excused)
	if g.released() {
		commits = g.first // it must lead before it can log the release
	} else if g.chosen < g.opens {
		commits = 0
	}
	r.count(max(commits, g.first-1, r.applied))
	r.sendChosen(now, eff)
	r.passReads(now, eff)
}

// appending notes the entries that Raft hands to the disk.
func (g *gatekeeper) appending(entries []*pb.Entry) {
	if g.opens == math.MaxUint64 && len(entries) > 0 {
		g.opens = entries[len(entries)-1].GetIndex()
	}
}

// reached returns the greatest value that a majority of a set has reached. An empty set has reached all.
func reached(set []uint64, value func(member uint64) uint64) uint64 {
	if len(set) == 0 {
		return math.MaxUint64
	}
	values := make([]uint64, 0, 8)
	for _, member := range set {
		values = append(values, value(member))
	}
	slices.Sort(values)
	return values[(len(values)-1)/2]
}

// gateReached returns the greatest value that the replicas of a majority of each set have reached.
func (r *Replica) gateReached(value func(replica uint64) uint64) uint64 {
	least := uint64(math.MaxUint64)
	for _, set := range r.obeyed() {
		least = min(least, reached(set, func(seat uint64) uint64 { return value(r.occupant(seat)) }))
	}
	return least
}

// occupant returns the replica that stands for a seat: the one with its vote, or else its learner.
func (r *Replica) occupant(seat uint64) uint64 {
	s := r.members.seat(seat)
	if s.Learner == 0 || r.votesNow(s.Replica) {
		return s.Replica
	}
	return s.Learner
}

// votesNow reports whether a replica has a vote, in either half of a joint configuration.
func (r *Replica) votesNow(replica uint64) bool {
	return slices.Contains(r.confState.GetVoters(), replica) || slices.Contains(r.confState.GetVotersOutgoing(), replica)
}

// stores returns the last entry that a replica has acknowledged to this leader. Raft may know less.
func (r *Replica) stores(replica uint64) uint64 {
	if replica == r.opts.ID {
		return r.gate.stored
	}
	for i := range r.followers.all {
		if f := &r.followers.all[i]; f.id == replica {
			return f.match
		}
	}
	return 0
}

// hearsGate reports whether a majority of each set followed this leader within the election timeout, and has
// the entries that have passed without it.
func (r *Replica) hearsGate(now Now) bool {
	return r.gate.passed >= r.gate.owed && r.gateReached(func(id uint64) uint64 {
		if id == r.opts.ID || r.hears(id, now) && !r.answersLate(id, now) {
			return 1
		}
		return 0
	}) > 0
}

// throughGate gets a message of this term before Raft does. It returns what Raft may see of it, or nil.
func (r *Replica) throughGate(m *pb.Message) *pb.Message {
	g := &r.gate
	switch t := m.GetType(); {
	case t == pb.MsgHeartbeatResp && len(m.GetContext()) == probeSize:
		if g.answered != nil && m.GetTerm() == r.term {
			g.answered[m.GetFrom()] = max(g.answered[m.GetFrom()], binary.LittleEndian.Uint64(m.GetContext()[1:]))
		}
		return nil
	case t == pb.MsgAppResp && !m.GetReject() && m.GetTerm() == r.term:
		if m.GetFrom() == r.opts.ID {
			g.stored = m.GetIndex()
		}
		if g.active && m.GetIndex() > g.counts && r.votesNow(m.GetFrom()) {
			return r.acknowledgement(m.GetFrom(), g.counts)
		}
	case t == pb.MsgReadIndex && g.active:
		g.reads = append(g.reads, gatedRead{g.round + 1, m})
		return nil
	}
	return m
}

func (r *Replica) acknowledgement(from, index uint64) *pb.Message {
	return &pb.Message{Type: pb.MsgAppResp.Enum(), From: &from, To: &r.opts.ID, Term: new(r.term), Index: &index}
}

// count gives Raft the acknowledgements up to an index that it has not got yet.
func (r *Replica) count(upTo uint64) {
	counted := r.gate.counts
	if r.gate.counts = upTo; upTo <= counted {
		return
	}
	for _, voters := range [...][]uint64{r.confState.GetVoters(), r.confState.GetVotersOutgoing()} {
		for _, id := range voters {
			if has := r.stores(id); has > counted {
				_ = r.rn.Step(r.acknowledgement(id, min(has, upTo))) // as in Step
			}
		}
	}
}

// delays takes an append that Raft wants sent, if it must wait until its entries are chosen.
func (r *Replica) delays(m *pb.Message) bool {
	g := &r.gate
	if !g.active || r.votesNow(m.GetTo()) {
		return false
	}
	for _, earlier := range slices.Backward(g.delayed) {
		if earlier.GetTo() != m.GetTo() {
			continue
		}
		if len(m.GetEntries()) == 0 {
			earlier.Commit = m.Commit // m must not overtake it, and says nothing else
			return true
		}
		if m.GetIndex() < earlier.GetIndex()+uint64(len(earlier.GetEntries())) { // Raft begins again
			g.delayed = slices.DeleteFunc(g.delayed, func(d *pb.Message) bool { return d.GetTo() == m.GetTo() })
		}
		break
	}
	if len(m.GetEntries()) == 0 {
		return false
	}
	g.delayed = append(g.delayed, m)
	return true
}

// sendChosen sends the chosen entries of the delayed appends. It does not wait for the rest of an
// append: Raft may send that to the voters only after the gate has passed the first part.
func (r *Replica) sendChosen(now Now, eff *Effects) {
	g := &r.gate
	g.delayed = slices.DeleteFunc(g.delayed, func(m *pb.Message) bool {
		if m.GetIndex() >= g.chosen {
			return false
		}
		n := g.chosen - m.GetIndex()
		whole := n >= uint64(len(m.Entries))
		part := m
		if !whole {
			part = &pb.Message{Type: m.Type, From: m.From, To: m.To, Term: m.Term, Index: m.Index, LogTerm: m.LogTerm, Commit: m.Commit, Entries: m.Entries[:n:n]}
			m.Index, m.LogTerm, m.Entries = new(g.chosen), new(m.Entries[n-1].GetTerm()), m.Entries[n:]
		}
		eff.Messages = r.followers.pass(part, r.maySpare(), now, eff.Messages)
		return whole
	})
}

// A probe is a heartbeat whose context is 'r' and the number of a round (8). A follower returns
// the context. Its length tells it from those of Raft and of quiet groups.
const probeSize = 9

// passReads asks the standbys on behalf of new requests for a read index, and gives Raft those
// that the standbys have answered. An answer to a later round serves as well.
func (r *Replica) passReads(now Now, eff *Effects) {
	g := &r.gate
	if len(g.reads) == 0 {
		return
	}
	if g.held {
		g.reads = nil // the readers ask again
		return
	}
	if g.reads[len(g.reads)-1].round > g.round {
		if g.round++; g.answered == nil {
			g.answered = map[uint64]uint64{}
		}
		g.answered[r.opts.ID] = g.round
		for _, seat := range slices.Concat(r.obeyed()...) {
			if id := r.occupant(seat); id != r.opts.ID && id != 0 {
				m := &pb.Message{Type: pb.MsgHeartbeat.Enum(), From: new(r.opts.ID), To: &id, Term: new(r.term), Context: binary.LittleEndian.AppendUint64([]byte{'r'}, g.round)}
				r.addClock(now, m)
				eff.Messages = append(eff.Messages, m)
			}
		}
	}
	round := r.gateReached(func(id uint64) uint64 { return g.answered[id] })
	g.reads = slices.DeleteFunc(g.reads, func(w gatedRead) bool {
		if w.round <= round {
			_ = r.rn.Step(w.m) // as in Step
		}
		return w.round <= round
	})
}

// readIndex asks for the read index of a reader of this replica.
func (r *Replica) readIndex(number uint64) {
	if m := r.throughGate(&pb.Message{Type: pb.MsgReadIndex.Enum(), Entries: []*pb.Entry{{Data: r.readID(number)}}}); m != nil {
		_ = r.rn.Step(m) // as in Step
	}
}

// reportsHeld is Status.Held. A new leader first gives the standbys time to answer.
func (r *Replica) reportsHeld() bool {
	return r.gate.held && (r.led || r.now.Mono-r.since > r.opts.electionTimeout()/2)
}

// protected is Status.Protected.
func (r *Replica) protected() bool {
	g := &r.gate
	return len(g.want.Seats) > 0 && r.members.gate.is(g.want.Seats) && g.want.Releases <= r.members.gate.Releases &&
		(r.role != raft.StateLeader || g.unapplied == 0)
}

// Held is [Status.Held], without a turn.
func (g *Group) Held() bool { return g.held.Load() }

// Gated reports whether this replica has applied a gate. Until then, the group commits without its standbys,
// because it must admit them first.
func (g *Group) Gated() bool { return g.gated.Load() }
