package cluster

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// A replica that may have forgotten something must not return under its id, because
// the group counts on what that id has promised. A new replica takes its place:
//
//  1. The server of the lost replica asks the leader (Readmit). The leader adds a new
//     replica, under an id that was never used, as a learner. It has no vote.
//  2. The learner catches up. It must have every entry up to its own admission, and so
//     every entry that was committed when the server asked.
//  3. One joint change removes the old id and gives the new one its vote. Until that
//     change is committed, the old id counts towards the quorum and stays silent, so
//     old and new quorums intersect.
//
// The place of a member is its seat. A seat has the id of its first replica, which the
// realm assigned. The group itself assigns all later ids, so it can do all this without
// the realm. The entries that change the configuration say which seat they concern, so
// every leader continues what an earlier one began.
//
// The realm says which seats the group shall have (SetSeats). A new seat is vacant: its
// first replica never runs, and a new one takes its place as above. When the replicas of
// all vacant seats have caught up, one joint change gives them their votes and takes the
// votes of all seats that the group shall not have any more. So the group never has fewer
// voters than before or after, and never an even number of them.
//
// A read replica also has a vacant seat, which never gets a vote: its replica stays a learner. A
// leader that does not know which seats the group shall have gives no vacant seat a vote, so it
// need not know the read replicas. A voter becomes a read replica in place: see membership_demote.go.
//
// The servers learn of a new definition one after the other. So each change says which
// revision of the definition its leader knew, and a leader that knows only an earlier one
// changes no seats. Otherwise it would take out those that an earlier leader has taken in.

const (
	// firstAssigned is the first number that a group assigns to a replica. Smaller ones
	// belong to the realm.
	firstAssigned = 1 << 14
	// lastAssigned bounds the numbers: a server names the copies of a group by the low
	// 16 bits of their replica ids.
	lastAssigned = 1<<16 - 1
	// epochShift is where the epoch of a group begins in a replica id.
	epochShift = 48
)

// ErrNoSeat means that a group has no such seat, or that its replica leads.
var ErrNoSeat = errors.New("cluster: this place in the group cannot be taken")

// Seat is the place of one member in a group.
type Seat struct {
	ID      uint64 // of its first replica
	Replica uint64 // the one that has, or had, the vote; 0 once it is demoted
	Learner uint64 // the one that is to take over; 0 if there is none
	Until   uint64 // entry that Learner must have before it gets the vote; without one, the entry that removed the seat
}

// membership is the part of the applied state that says which replica sits where. It
// lists only seats that differ from the first assignment.
type membership struct {
	last     uint64 // the last number that the group assigned
	revision uint64 // the newest one that a leader knew when it changed the configuration
	seats    []Seat // ascending
	gate     Gate   // it has entries and a page of its own
}

// seat returns a seat as it is now.
func (m *membership) seat(id uint64) Seat {
	if i, ok := m.find(id); ok {
		return m.seats[i]
	}
	return Seat{ID: id, Replica: id}
}

func (m *membership) find(id uint64) (int, bool) {
	return slices.BinarySearchFunc(m.seats, id, func(s Seat, id uint64) int {
		switch {
		case s.ID < id:
			return -1
		case s.ID > id:
			return 1
		}
		return 0
	})
}

func (m *membership) put(s Seat) {
	if i, ok := m.find(s.ID); ok {
		m.seats[i] = s
	} else {
		m.seats = slices.Insert(m.seats, i, s)
	}
}

// seatOf returns the seat of a replica. ok is false if the replica has none, or not any
// more.
func (m *membership) seatOf(replica uint64) (id uint64, ok bool) {
	if replica == 0 {
		return 0, false
	}
	for _, s := range m.seats {
		if s.Replica == replica || s.Learner == replica {
			return s.ID, true
		}
	}
	if _, changed := m.find(replica); changed || number(replica) >= firstAssigned {
		return 0, false
	}
	return replica, true
}

// knows reports whether every replica of a configuration has a seat. Otherwise a version
// that knows no seats has applied the changes.
func (m *membership) knows(cs *pb.ConfState) bool {
	return !slices.ContainsFunc(slices.Concat(cs.GetVoters(), cs.GetLearners()), func(id uint64) bool {
		_, ok := m.seatOf(id)
		return !ok
	})
}

// retired reports whether a replica was certainly replaced, or its seat removed.
func (m *membership) retired(replica uint64) bool {
	_, ok := m.seatOf(replica)
	return !ok && number(replica) <= m.last
}

// AssignedByGroup reports whether a replica has its id from its group, and not from the
// realm.
func AssignedByGroup(replica uint64) bool { return number(replica) >= firstAssigned }

func number(replica uint64) uint64 { return replica & (1<<epochShift - 1) }

// memberChange is the context of a configuration change.
type memberChange struct {
	kind     byte
	revision uint64 // 0 if the group always had its seats
	seats    []seated
}

// seated says which replica a seat gets; 0 if the group loses the seat.
type seated struct{ seat, number uint64 }

const (
	changeJoin  = 'j' // a learner joins
	changeVoter = 'v' // it gets the vote of its seat; or the seat is removed
)

func (c memberChange) encode() []byte {
	b := []byte{c.kind}
	if c.revision != 0 {
		b = binary.LittleEndian.AppendUint64(b, c.revision)
	}
	for _, s := range c.seats {
		b = binary.LittleEndian.AppendUint64(b, s.seat)
		b = binary.LittleEndian.AppendUint64(b, s.number)
	}
	return b
}

// apply applies the context of the configuration change at index.
func (m *membership) apply(context []byte, epoch uint16, index uint64) error {
	if len(context) == 0 {
		return nil // Raft's own change, which ends a joint configuration
	}
	if context[0] == changeSwitch {
		return m.applySwitch(context, index)
	}
	if len(context)%8 != 1 || context[0] != changeJoin && context[0] != changeVoter {
		return fmt.Errorf("a configuration change with the context %.40x: a later version wrote it; upgrade this server", context)
	}
	m.last = max(m.last, firstAssigned-1)
	b := context[1:]
	if len(b)%16 == 8 {
		m.revision = max(m.revision, binary.LittleEndian.Uint64(b))
		b = b[8:]
	}
	for ; len(b) > 0; b = b[16:] {
		s := m.seat(binary.LittleEndian.Uint64(b))
		n := binary.LittleEndian.Uint64(b[8:])
		id := uint64(epoch)<<epochShift | n
		switch {
		case n == 0: // its replica votes until the joint configuration ends: see settle
			s.Learner, s.Until = 0, index
		case context[0] == changeJoin:
			s.Learner, s.Until = id, index
		case number(s.Learner) == n: // it may be of an earlier epoch
			s.Replica, s.Learner, s.Until = s.Learner, 0, 0
		default:
			s.Replica, s.Learner, s.Until = id, 0, 0
		}
		m.last = max(m.last, n)
		m.put(s)
	}
	return nil
}

// settle is called when the configuration is not joint any more. It takes the replicas of
// removed seats out.
func (m *membership) settle() {
	for i, s := range m.seats {
		if s.Learner == 0 && s.Until != 0 {
			m.seats[i] = Seat{ID: s.ID}
		}
	}
}

// memberPage is the key of the page with the membership. There is none as long as every
// member is the first one.
var memberPage = []byte{0, 'm'}

// MemberPage reports whether a page of a log holds the membership of the group.
func MemberPage(key []byte) bool { return bytes.Equal(key, memberPage) }

func (m *membership) encode() []byte {
	b := binary.LittleEndian.AppendUint64(nil, m.last)
	if m.revision != 0 {
		b = binary.LittleEndian.AppendUint64(b, m.revision)
	}
	for _, s := range m.seats {
		for _, v := range [...]uint64{s.ID, s.Replica, s.Learner, s.Until} {
			b = binary.LittleEndian.AppendUint64(b, v)
		}
	}
	return b
}

func (m *membership) decode(b []byte) error {
	if len(b)%32 != 8 && len(b)%32 != 16 {
		return fmt.Errorf("cluster: the page of members has %d bytes", len(b))
	}
	*m = membership{last: binary.LittleEndian.Uint64(b), gate: m.gate}
	if b = b[8:]; len(b)%32 == 8 {
		m.revision = binary.LittleEndian.Uint64(b)
		b = b[8:]
	}
	for ; len(b) > 0; b = b[32:] {
		m.seats = append(m.seats, Seat{
			ID: binary.LittleEndian.Uint64(b), Replica: binary.LittleEndian.Uint64(b[8:]),
			Learner: binary.LittleEndian.Uint64(b[16:]), Until: binary.LittleEndian.Uint64(b[24:]),
		})
	}
	return nil
}

// readmission is a server that waits for the id of its new replica.
type readmission struct {
	seat     uint64
	revision uint64 // of a definition that has the seat; 0 if the group has it anyway
	number   uint64 // of the replica that was proposed, 0 if none was
	since    int64  // Mono at which a leader with a gate has first seen the request
	done     func(replica uint64, err error)
}

// Readmit gives a seat a new replica. The one that had the seat may have forgotten
// something, and must never run again. done gets the id under which the new replica must
// start, with an empty log. From then on the group does the rest. done runs once, in a turn
// of the group. A new request for the same seat replaces the replica of the previous one.
func (r *Replica) Readmit(seat uint64, done func(replica uint64, err error)) {
	at := r.members.seat(seat).Replica
	if r.led && (at == r.opts.ID || !slices.Contains(r.confState.GetVoters(), at) && !slices.Contains(r.target, seat)) {
		done(0, fmt.Errorf("%w: seat %d of group %d", ErrNoSeat, seat, r.opts.Group))
		return
	}
	r.admit(readmission{seat: seat, done: done})
}

// AdmitReader gives the seat of a read replica a new replica, as Readmit does for others. The
// caller must know that the group shall have that read replica, according to a revision of the
// definition. From then on, leaders that know only earlier revisions do not remove it.
func (r *Replica) AdmitReader(seat, revision uint64, done func(replica uint64, err error)) {
	if r.led && slices.Contains(r.confState.GetVoters(), r.members.seat(seat).Replica) {
		done(0, fmt.Errorf("%w: seat %d of group %d has a vote", ErrNoSeat, seat, r.opts.Group))
		return
	}
	r.admit(readmission{seat: seat, revision: revision, done: done})
}

func (r *Replica) admit(a readmission) {
	switch {
	case r.gate.held: // it may be unable to commit its first entry
		r.admitHeld(a)
	case !r.led:
		a.done(0, ErrNotLeader)
	default:
		r.wake()
		r.readmissions = append(r.readmissions, a)
	}
}

// SetSeats says which seats the group shall have according to a revision of the definition:
// those with a vote, and those of read replicas. Without it, the group keeps its seats.
func (r *Replica) SetSeats(revision uint64, seats []uint64, readers ...uint64) {
	if revision < r.revision {
		return
	}
	r.wake()
	r.revision, r.target, r.readerSeats = revision, slices.Clone(seats), slices.Clone(readers)
	r.compareSeats()
}

// unwanted reports whether a seat has a learner, and the group shall not have it.
func (r *Replica) unwanted(s Seat) bool {
	return s.Learner != 0 && !slices.Contains(r.target, s.ID) && !slices.Contains(r.readerSeats, s.ID)
}

// awaitsVote reports whether some learner is to get a vote.
func (r *Replica) awaitsVote() bool {
	return slices.ContainsFunc(r.members.seats, func(s Seat) bool {
		return s.Learner != 0 && (slices.Contains(r.confState.GetVoters(), s.Replica) || slices.Contains(r.target, s.ID))
	})
}

// others returns the other replicas of the configuration, with and without a vote.
func (r *Replica) others() []uint64 {
	return slices.DeleteFunc(slices.Concat(r.confState.GetVoters(), r.confState.GetLearners()), func(id uint64) bool { return id == r.opts.ID })
}

// compareSeats notes whether the group has other seats than it shall have.
func (r *Replica) compareSeats() {
	r.resizes = false
	if r.target == nil || r.revision < r.members.revision {
		return
	}
	voters := r.confState.GetVoters()
	for _, id := range r.target {
		r.resizes = r.resizes || !slices.Contains(voters, r.members.seat(id).Replica)
	}
	for _, s := range r.members.seats {
		r.resizes = r.resizes || r.unwanted(s)
	}
	r.resizes = r.resizes || len(voters) != len(r.target)
}

// Fits reports whether the group has exactly the seats that it shall have, and neither
// its configuration nor its gate is joint.
func (r *Replica) Fits() bool {
	return r.target != nil && r.revision >= r.members.revision && !r.resizes && len(r.confState.GetVotersOutgoing()) == 0 && len(r.members.gate.Sets) < 2
}

// changeMembers proposes the next change of the configuration, if there is one to make.
// Raft takes one change at a time. It turns another one into an empty entry without
// saying so, so the leader repeats a change that was not applied in time.
func (r *Replica) changeMembers(now Now) {
	joint := len(r.confState.GetVotersOutgoing()) > 0
	if !r.led || !joint && !r.resizes && len(r.readmissions) == 0 && len(r.confState.GetLearners()) == 0 {
		return
	}
	if r.gate.held && (joint || r.gate.excused == 0) {
		return
	}
	if r.changed != 0 && now.Mono-r.changed < r.opts.electionTimeout() {
		return
	}
	if joint {
		// Raft ends a joint configuration by itself. But it drops that proposal during a transfer
		// of the leadership, and repeats it only when it applies another entry.
		if !r.handOverInSwitch(now) && r.rn.ProposeConfChange(nil) == nil {
			r.changed = now.Mono
		}
		return
	}
	if c := r.nextChange(); c != nil && r.rn.ProposeConfChange(c) == nil {
		r.changed, r.gate.reseats = now.Mono, true
	}
}

// nextChange returns the change to propose now, or nil.
func (r *Replica) nextChange() *pb.ConfChangeV2 {
	if r.gate.held {
		return r.nextAdmission()
	}
	for _, s := range r.members.seats {
		if slices.Contains(r.confState.GetVoters(), s.Replica) && r.caughtUp(s) {
			return r.change(changeVoter, []seated{{s.ID, number(s.Learner)}},
				single(pb.ConfChangeRemoveNode, s.Replica), single(pb.ConfChangeAddNode, s.Learner))
		}
	}
	if c := r.resize(); c != nil {
		return c
	}
	return r.nextAdmission()
}

// nextAdmission returns the change that gives the first waiting server a new replica, or nil.
func (r *Replica) nextAdmission() *pb.ConfChangeV2 {
	if len(r.readmissions) == 0 {
		return nil
	}
	next := &r.readmissions[0]
	next.number = max(r.members.last, firstAssigned-1) + 1
	if next.number > lastAssigned {
		next.done(0, fmt.Errorf("%w: group %d has replaced %d replicas, which is the limit", ErrNoSeat, r.opts.Group, lastAssigned-firstAssigned+1))
		r.readmissions = r.readmissions[1:]
		return nil
	}
	id := uint64(r.opts.Epoch)<<epochShift | next.number
	joins := []seated{{next.seat, next.number}}
	s := r.members.seat(next.seat)
	if r.haste.VoteAtOnce {
		return r.change(changeVoter, joins, single(pb.ConfChangeRemoveNode, s.Replica), single(pb.ConfChangeAddNode, id))
	}
	singles := []*pb.ConfChangeSingle{single(pb.ConfChangeAddLearnerNode, id)}
	if s.Learner != 0 {
		singles = slices.Insert(singles, 0, single(pb.ConfChangeRemoveNode, s.Learner))
	}
	return &pb.ConfChangeV2{Changes: singles, Context: memberChange{changeJoin, max(r.revision, next.revision), joins}.encode()}
}

// caughtUp reports whether a seat has a learner that may get the vote.
func (r *Replica) caughtUp(s Seat) bool {
	return s.Learner != 0 && (r.haste.SkipCatchingUp || r.matches(s.Learner, s.Until))
}

// resize returns the change that gives the group the seats that it shall have, or nil if the
// group must wait or has these seats.
func (r *Replica) resize() *pb.ConfChangeV2 {
	if !r.resizes || !r.gateLetsVote() {
		return nil
	}
	if r.switches() {
		return r.switchVotes()
	}
	voters := r.confState.GetVoters()
	var seats []seated
	var singles []*pb.ConfChangeSingle
	there := 0 // members of the new configuration that are certainly there
	for _, id := range r.target {
		s := r.members.seat(id)
		if slices.Contains(voters, s.Replica) {
			if s.Replica == r.opts.ID || r.hears(s.Replica, r.now) {
				there++
			}
			continue
		}
		if !r.caughtUp(s) {
			return nil
		}
		if r.hears(s.Learner, r.now) {
			there++
		}
		seats = append(seats, seated{s.ID, number(s.Learner)})
		singles = append(singles, single(pb.ConfChangeAddNode, s.Learner))
	}
	if 2*there <= len(r.target) {
		return nil // the new configuration would have no majority
	}
	target := r.target
	if own, _ := r.members.seatOf(r.opts.ID); !slices.Contains(target, own) {
		if heir := r.heir(); heir != 0 {
			r.changed = r.now.Mono // try again if the transfer fails
			r.rn.TransferLeader(heir)
			return nil
		}
		// No voter stays. A leader that removed itself might be the only one that knows it, and
		// the others could then need its vote. So it stays in place of one new seat for now.
		if last := len(seats) - 1; last > 0 {
			target = slices.DeleteFunc(slices.Clone(target), func(id uint64) bool { return id == seats[last].seat })
			target, seats, singles = append(target, own), seats[:last], singles[:last]
		}
	}
	for _, id := range voters {
		if seat, _ := r.members.seatOf(id); !slices.Contains(target, seat) {
			seats = append(seats, seated{seat, 0})
			singles = append(singles, single(pb.ConfChangeRemoveNode, id))
		}
	}
	for _, s := range r.members.seats {
		if r.unwanted(s) && !r.members.gate.needs(s.ID) {
			if !slices.Contains(seats, seated{s.ID, 0}) {
				seats = append(seats, seated{s.ID, 0})
			}
			singles = append(singles, single(pb.ConfChangeRemoveNode, s.Learner))
		}
	}
	if len(singles) == 0 {
		return nil // the gate still needs the learners that are to leave
	}
	return r.change(changeVoter, seats, singles...)
}

// heir returns the most advanced of the other voters that are there and keep their votes, 0 if
// there is none.
func (r *Replica) heir() (best uint64) {
	for _, id := range r.confState.GetVoters() {
		seat, _ := r.members.seatOf(id)
		if id != r.opts.ID && slices.Contains(r.target, seat) && r.hears(id, r.now) && (best == 0 || r.matched(id) > r.matched(best)) {
			best = id
		}
	}
	return best
}

func single(t pb.ConfChangeType, replica uint64) *pb.ConfChangeSingle {
	return &pb.ConfChangeSingle{Type: t.Enum(), NodeId: new(replica)}
}

func (r *Replica) change(kind byte, seats []seated, singles ...*pb.ConfChangeSingle) *pb.ConfChangeV2 {
	return &pb.ConfChangeV2{Changes: singles, Context: memberChange{kind, r.revision, seats}.encode()}
}

// matches reports whether a replica is known to have an entry.
func (r *Replica) matches(replica, index uint64) bool { return r.matched(replica) >= index }

// matched returns the last entry that a replica is known to have.
func (r *Replica) matched(replica uint64) (index uint64) {
	r.rn.WithProgress(func(id uint64, _ raft.ProgressType, pr trackerProgress) {
		if id == replica {
			index = pr.Match
		}
	})
	return index
}

// changedMembers is called when a configuration change was applied. It tells the server
// that asked for the new replica.
func (r *Replica) changedMembers() {
	r.changed, r.gate.reseats = 0, false
	if r.role == raft.StateLeader && r.confState.GetAutoLeave() {
		r.changed = r.now.Mono // Raft proposes the end of the joint configuration now
	}
	r.seated = true
	r.compareSeats()
	for i, a := range r.readmissions {
		s := r.members.seat(a.seat)
		if id := uint64(r.opts.Epoch)<<epochShift | a.number; a.number != 0 && (s.Learner == id || s.Replica == id) {
			r.readmissions = slices.Delete(r.readmissions, i, i+1)
			a.done(id, nil)
			return
		}
	}
}

// refuseReadmissions answers all servers that wait for a new replica.
func (r *Replica) refuseReadmissions() {
	waiting := r.readmissions
	r.readmissions, r.changed = nil, 0
	for _, a := range waiting {
		a.done(0, ErrNotLeader)
	}
}

// Voters returns the replicas that have a vote, as far as this one knows. It returns nil
// while the configuration is joint.
func (r *Replica) Voters() []uint64 {
	if len(r.confState.GetVotersOutgoing()) > 0 {
		return nil
	}
	return r.confState.GetVoters()
}

// Readmit asks for a new replica, as [Replica.Readmit] does, and returns its id.
func (g *Group) Readmit(ctx context.Context, seat uint64) (uint64, error) {
	return g.takeSeat(ctx, func(done func(uint64, error)) { g.replica.Readmit(seat, done) })
}

// AdmitReader asks for a new replica for the seat of a read replica, as [Replica.AdmitReader]
// does, and returns its id.
func (g *Group) AdmitReader(ctx context.Context, seat, revision uint64) (uint64, error) {
	return g.takeSeat(ctx, func(done func(uint64, error)) { g.replica.AdmitReader(seat, revision, done) })
}

func (g *Group) takeSeat(ctx context.Context, ask func(done func(uint64, error))) (uint64, error) {
	type answer struct {
		id  uint64
		err error
	}
	answered := make(chan answer, 1)
	g.Go(func(Now) { ask(func(id uint64, err error) { answered <- answer{id, err} }) })
	select {
	case a := <-answered:
		return a.id, a.err
	case <-ctx.Done():
		return 0, fmt.Errorf("%w: %w", ErrUnknownOutcome, context.Cause(ctx))
	case <-g.done:
		return 0, ErrStopped
	}
}

// SetMembers says which seats the group shall have, as [Replica.SetSeats] does, and on which
// servers all seats are. The group adapts while it runs.
func (g *Group) SetMembers(all []Member, revision uint64, seats []uint64, readers ...uint64) {
	g.Place(all)
	g.Go(func(Now) { g.replica.SetSeats(revision, seats, readers...) })
}

// Place says on which servers seats are. A group sends nothing to the replica of a seat before
// it knows that. Repeating the call costs little.
func (g *Group) Place(all []Member) { g.places.add(all) }

// Retired reports whether the group has certainly replaced a replica of its epoch, or removed
// its seat. That is final, so any member may be asked.
func (r *Replica) Retired(replica uint64) bool {
	return r.members.retired(replica) && uint16(replica>>epochShift) == r.opts.Epoch
}

// Retired is [Replica.Retired].
func (g *Group) Retired(ctx context.Context, replica uint64) (retired bool) {
	err := g.Do(ctx, func(Now) { retired = g.replica.Retired(replica) })
	return err == nil && retired
}

// Fits reports whether the group has exactly the seats that it shall have, as far as this
// replica has applied.
func (g *Group) Fits(ctx context.Context) (fits bool) {
	err := g.Do(ctx, func(Now) { fits = g.replica.Fits() })
	return err == nil && fits
}

// Voters returns the replicas that have a vote, as far as this server's replica knows. It
// returns none while the configuration is joint. The caller must not change the slice.
func (g *Group) Voters() []uint64 { return *g.voters.Load() }

// Learns reports whether this replica is a member without a vote, and has everything that the
// group had confirmed when it became one.
func (g *Group) Learns() bool { return g.learns.Load() }

// Seats returns the seats of the configuration that this replica has applied: those with a
// vote, and vacant ones with a learner.
func (r *Replica) Seats() []Seat {
	var out []Seat
	voters := r.confState.GetVoters()
	for _, id := range voters {
		if seat, ok := r.members.seatOf(id); ok {
			out = append(out, r.members.seat(seat))
		}
	}
	for _, s := range r.members.seats {
		if s.Learner != 0 && !slices.Contains(voters, s.Replica) {
			out = append(out, s)
		}
	}
	return out
}
