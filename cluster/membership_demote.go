package cluster

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// A voter whose seat becomes that of a read replica is demoted in place. It stays as a learner under
// its id, so it can get its vote back later without a copy. A switch of sites demotes all voters, and
// gives all standbys a vote, in one joint change:
//
//  1. The leader waits until a majority of the new voters is close behind it. The others get their
//     votes too, so a server that is down does not block a switch.
//  2. It proposes the change. If it loses its own vote, the change tells Raft not to end the joint
//     configuration by itself.
//  3. It hands over to a new voter, which ends the joint configuration. So no leader demotes itself,
//     and the group never waits for an election timeout.

// changeSwitch is the kind of a change that demotes voters. Its context has the revision (8), and
// for each seat: its id (8), the id of its replica (8), and what becomes of that replica (1).
const changeSwitch = 's'

// A change of the kind changeSwitch gives each seat one of these roles.
const (
	seatVotes   = 'v'
	seatLearns  = 'l'
	seatRemoved = 'x'
)

const switchedSize = 17

// applySwitch applies the context of a change of the kind changeSwitch.
func (m *membership) applySwitch(context []byte, index uint64) error {
	if len(context)%switchedSize != 9 {
		return fmt.Errorf("%w: a switch of %d bytes", ErrEntry, len(context))
	}
	m.last = max(m.last, firstAssigned-1)
	m.revision = max(m.revision, binary.LittleEndian.Uint64(context[1:]))
	for b := context[9:]; len(b) > 0; b = b[switchedSize:] {
		s, replica := m.seat(binary.LittleEndian.Uint64(b)), binary.LittleEndian.Uint64(b[8:])
		switch b[16] {
		case seatVotes:
			s = Seat{ID: s.ID, Replica: replica}
		case seatLearns:
			s = Seat{ID: s.ID, Learner: replica, Until: index}
		case seatRemoved: // see settle
			s.Learner, s.Until = 0, index
		default:
			return fmt.Errorf("%w: a switch with the role %#x: a later version wrote it; upgrade this server", ErrEntry, b[16])
		}
		m.put(s)
	}
	return nil
}

// demoted reports whether the learner of a seat stands in place of a demoted voter.
func (s Seat) demoted() bool { return s.Replica == 0 && s.Learner != 0 }

// switches reports whether the next change of the voters demotes one, or gives a demoted one its vote.
func (r *Replica) switches() bool {
	return slices.ContainsFunc(r.readerSeats, func(seat uint64) bool { return r.votesNow(r.members.seat(seat).Replica) }) ||
		slices.ContainsFunc(r.target, func(seat uint64) bool { return r.members.seat(seat).demoted() })
}

// switchVotes is resize for a group that switches.
func (r *Replica) switchVotes() *pb.ConfChangeV2 {
	if !r.near(r.target, r.now) {
		return nil
	}
	c := &pb.ConfChangeV2{Context: binary.LittleEndian.AppendUint64([]byte{changeSwitch}, r.revision)}
	change := func(seat, replica uint64, role byte, t pb.ConfChangeType) {
		c.Context = append(binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(c.Context, seat), replica), role)
		c.Changes = append(c.Changes, single(t, replica))
	}
	for _, id := range r.target {
		s := r.members.seat(id)
		if r.votesNow(s.Replica) {
			continue
		}
		if s.Learner != 0 && r.hears(s.Learner, r.now) && !r.caughtUp(s) {
			return nil // it is getting its copy
		}
		// Without a learner, the seat's first replica gets the vote. It never runs, and a new one replaces it.
		change(id, cmp.Or(s.Learner, id), seatVotes, pb.ConfChangeAddNode)
	}
	for _, id := range r.confState.GetVoters() {
		seat, _ := r.members.seatOf(id)
		switch {
		case slices.Contains(r.target, seat):
			continue
		case slices.Contains(r.readerSeats, seat):
			change(seat, id, seatLearns, pb.ConfChangeAddLearnerNode)
		default:
			change(seat, id, seatRemoved, pb.ConfChangeRemoveNode)
		}
		if learner := r.members.seat(seat).Learner; learner != 0 { // if it runs, its server asks for another one
			c.Changes = append(c.Changes, single(pb.ConfChangeRemoveNode, learner))
		}
		if id == r.opts.ID {
			c.Transition = pb.ConfChangeTransitionJointExplicit.Enum()
		}
	}
	return c
}

// nearWithin is how far standbys may lag when commits begin to wait for them. It must be more than a
// round trip, so it grows with long election timeouts.
const nearWithin = 500 * time.Millisecond

// recent is an index that the leader had applied a moment ago.
type recent struct {
	index uint64
	mono  int64
}

// near reports whether a majority of some seats is heard, and has what this leader had applied at most
// nearWithin ago. Commits that begin to wait for these seats then pause for less than that.
func (r *Replica) near(seats []uint64, now Now) bool {
	if r.recent.index == 0 || now.Mono-r.recent.mono > max(int64(nearWithin), r.opts.electionTimeout()/2) {
		r.recent = recent{r.applied, now.Mono}
	}
	return reached(seats, func(seat uint64) uint64 {
		s, id := r.members.seat(seat), r.occupant(seat)
		if id != r.opts.ID && !r.hears(id, now) || id == s.Learner && r.stores(id) < s.Until {
			return 0
		}
		return r.stores(id)
	}) >= r.recent.index
}

// handOverInSwitch asks a new voter to lead, if this leader loses its vote when the joint
// configuration ends. It reports whether that is so.
func (r *Replica) handOverInSwitch(now Now) bool {
	if r.confState.GetAutoLeave() || slices.Contains(r.confState.GetVoters(), r.opts.ID) {
		return false
	}
	var heir uint64
	for _, id := range r.confState.GetVoters() {
		if r.hears(id, now) && (heir == 0 || r.stores(id) > r.stores(heir)) {
			heir = id
		}
	}
	if heir != 0 {
		r.changed = now.Mono // try again if the transfer fails
		r.Transfer(heir)
	}
	return true
}

// urge is a leader's request to campaign that came before this replica had applied its vote. Raft
// would ignore it, and the leader would refuse proposals for an election timeout.
type urge struct {
	m    *pb.Message
	mono int64
}

// postpones keeps a message that is such a request, and reports whether it is one.
func (r *Replica) postpones(now Now, m *pb.Message) bool {
	if m.GetType() != pb.MsgTimeoutNow || m.GetTerm() != r.term || r.votesNow(r.opts.ID) {
		return false
	}
	r.urge = urge{m, now.Mono}
	return true
}

// followUrge gives Raft the postponed request when this replica has its vote, and reports whether it did.
func (r *Replica) followUrge(now Now) bool {
	u := r.urge
	if u.m == nil || !r.votesNow(r.opts.ID) {
		return false
	}
	if r.urge = (urge{}); now.Mono-u.mono >= r.opts.electionTimeout() {
		return false // the leader has given up
	}
	_ = r.rn.Step(u.m) // as in Step
	return true
}
