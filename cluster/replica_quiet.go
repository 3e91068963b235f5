package cluster

import (
	"encoding/binary"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// A group without traffic is quiet: its replicas do not tick and send no heartbeats,
// so a thousand such groups cost nothing. Instead of the leader's heartbeats, the
// keepalives between servers show that the members are alive. The shell watches them
// for all groups at once.
//
// Safety rests on Raft alone: to Raft, a quiet replica is one whose clock has stopped
// for a while. Liveness rests on these rules.
//
//   - A leader asks the others to be quiet, with its heartbeats. It goes quiet when
//     every other replica has agreed in the same round. Until then it stays awake and
//     keeps asking, so a lost message does no harm.
//   - A leader asks only while all logs are equal, and everything is applied and in a
//     checkpoint. Nothing may be pending, no replica silent, no leadership transfer
//     under way, and the configuration not joint. If the election timeout is so short
//     that a live server might seem silent, the leader never asks.
//   - A follower agrees when its log ends where the leader's does, and all of it is
//     applied and in a checkpoint. From then on it does not tick.
//   - A quiet leader wakes for a proposal or a command of its machine, for any
//     message except answers to heartbeats, when it is to transfer its leadership,
//     and when the server of any other replica is down or silent.
//   - A quiet follower wakes for any message except a heartbeat that asks for quiet.
//     It also wakes when its leader's server is down or silent; then it forgets the
//     leader and campaigns.
//   - A follower woken by a candidate tells its leader, which may have lost contact
//     with that candidate. It repeats this until it hears from the leader. If the
//     candidate is the leader itself, it no longer leads, and the follower forgets
//     it.
//   - A replica that stops while its server keeps running tells the others. And no
//     replica stays quiet for longer than a few minutes, whatever messages were lost.
//
// So while a group has no leader, all its running replicas are awake. A follower
// whose leader's server is alive hears the leader's heartbeats, or its campaign, or
// that it has stopped.
//
// A quiet leader counts another replica as heard while that replica's server echoes
// this server's clock and sends its own. The echo shows that the other server hears
// this one, so the replica there keeps its agreement and votes for no other. The
// clock shows that this leader would hear if a candidate had woken that replica.

const (
	// A leader asks for quiet after this many election timeouts without work.
	quietAfter = 2
	// A quiet leader wakes after quietLeader to twice quietLeader, to ask again. A
	// quiet follower wakes if it was not asked again within quietFollower.
	quietLeader   = int64(60e9)
	quietFollower = int64(300e9)
)

// Kinds of quietNote, which heartbeats and their answers carry.
const (
	sayQuiet byte = 'q' // leader: asks for quiet at this index, in this round
	sayAgree byte = 'a' // follower: agrees
	sayWake  byte = 'w' // follower: was woken, or stops
	sayGone  byte = 'g' // leader: stops
)

// quietNote is the context of a heartbeat or of its answer.
type quietNote struct {
	what         byte
	round, index uint64
}

func (s quietNote) context() []byte {
	b := binary.LittleEndian.AppendUint64([]byte{s.what}, s.round)
	return binary.LittleEndian.AppendUint64(b, s.index)
}

// takeQuietNote removes the note from a message and returns it. Raft would take it
// for the id of a read request.
func takeQuietNote(m *pb.Message) (s quietNote) {
	b := m.GetContext()
	if t := m.GetType(); t != pb.MsgHeartbeat && t != pb.MsgHeartbeatResp || len(b) != 17 {
		return quietNote{}
	}
	m.Context = nil
	return quietNote{b[0], binary.LittleEndian.Uint64(b[1:]), binary.LittleEndian.Uint64(b[9:])}
}

// quiescence is a replica's state in going quiet and being quiet.
type quiescence struct {
	quiet bool
	until int64 // while quiet: Mono at which to wake at the latest

	// Of the leader. round is the note that it sends; it is void unless asking.
	idle   int // ticks without anything to do
	asking bool
	round  quietNote
	agreed map[uint64]bool

	// Of the follower.
	asked  quietNote // last request of the leader, which is with; void if what is 0
	with   uint64
	term   uint64
	nudges bool // woken by a candidate, and has not heard the leader since
	nudge  bool // the leader is to be told now
}

// Quiet reports whether the replica is quiet and needs no ticks. Meanwhile its shell
// must report the state of the other servers: see Silent and Hear.
func (r *Replica) Quiet() bool { return r.quiescence.quiet }

// wake ends quiet, or the attempt to become quiet.
func (r *Replica) wake() {
	r.quiescence.quiet, r.quiescence.asking, r.quiescence.idle, r.quiescence.until = false, false, 0, 0
	r.quiescence.asked = quietNote{}
}

// Silent says that the server of a replica was not heard for the election timeout. It
// matters only to a quiet replica: others notice by themselves.
func (r *Replica) Silent(now Now, replica uint64) {
	if r.quiescence.quiet {
		r.PeerDown(now, replica)
	}
}

// Hear says that the server of a replica was heard at a moment, and heard this
// server. For a quiet replica that counts as an answer.
func (r *Replica) Hear(replica uint64, at int64) {
	if r.quiescence.quiet && r.role == raft.StateLeader && replica != r.opts.ID {
		r.heard[replica] = max(r.heard[replica], at)
		if sent, known := r.echoed[replica]; known {
			r.echoed[replica] = max(sent, at)
		}
	}
}

// Farewell returns the messages that tell others that this replica stops while its
// server keeps running.
func (r *Replica) Farewell() (out []*pb.Message) {
	switch {
	case r.role == raft.StateLeader:
		for _, id := range r.others() {
			out = append(out, r.quietMessage(pb.MsgHeartbeat, id, quietNote{what: sayGone}))
		}
	case r.quiescence.with != 0:
		// The leader that asked last may be quiet because this follower agreed, even
		// if this one is awake by now, or campaigns. A quiet leader takes a live
		// server for a live replica, so it must be told.
		out = append(out, r.quietMessage(pb.MsgHeartbeatResp, r.quiescence.with, quietNote{what: sayWake}))
	}
	return out
}

func (r *Replica) quietMessage(t pb.MessageType, to uint64, s quietNote) *pb.Message {
	return &pb.Message{Type: t.Enum(), From: new(r.opts.ID), To: new(to), Term: new(r.term), Context: s.context()}
}

// handleQuiet processes a message before Raft does. The message may wake the replica,
// or be an agreement to be quiet. handleQuiet reports whether Raft gets the message.
func (r *Replica) handleQuiet(now Now, m *pb.Message) bool {
	s, q := takeQuietNote(m), &r.quiescence
	if m.GetTerm() != r.term {
		s = quietNote{}
	}
	if s.what == sayGone {
		r.PeerDown(now, m.GetFrom())
		return false
	}
	if r.role == raft.StateLeader {
		if m.GetType() != pb.MsgHeartbeatResp || m.GetTerm() != r.term || s.what == sayWake {
			r.wake()
		}
		if s.what == sayAgree && q.asking && s.round == q.round.round && s.index == q.round.index {
			q.agreed[m.GetFrom()] = true
			r.maybeQuiet(now)
		}
		return true
	}
	if s.what == sayQuiet {
		q.asked, q.with, q.term, q.nudges = s, m.GetFrom(), m.GetTerm(), false
		if q.quiet && s.index == q.round.index {
			q.until = now.Mono + quietFollower
		}
		return true
	}
	candidate := m.GetType() == pb.MsgPreVote || m.GetType() == pb.MsgVote
	switch {
	case q.quiet && candidate && m.GetFrom() == q.with:
		_ = r.rn.ForgetLeader() // a follower always can
	case q.quiet && candidate:
		q.nudges, q.nudge = true, true
	case m.GetFrom() == q.with:
		q.nudges = false
	}
	r.wake()
	return true
}

// addQuietNote adds a note to a heartbeat, or to its answer, that Raft wants sent.
func (r *Replica) addQuietNote(now Now, m *pb.Message) {
	q := &r.quiescence
	switch {
	case m.GetType() == pb.MsgHeartbeat && len(m.GetContext()) == 0:
		if !q.quiet && !r.mayBeQuiet(now) {
			q.asking = false
			return
		}
		if !q.quiet && !q.asking {
			q.asking, q.agreed = true, map[uint64]bool{}
			q.round = quietNote{sayQuiet, q.round.round + 1, r.applied}
		}
		m.Context = q.round.context()
	case m.GetType() == pb.MsgHeartbeatResp && q.asked.what != 0 && m.GetTo() == q.with && r.agrees():
		if !q.quiet {
			q.quiet, q.until, q.round = true, now.Mono+quietFollower, q.asked
		}
		m.Context = quietNote{sayAgree, q.asked.round, q.asked.index}.context()
	}
}

// maybeQuiet makes the leader quiet when all others are.
func (r *Replica) maybeQuiet(now Now) {
	q := &r.quiescence
	for _, id := range r.others() {
		if !q.agreed[id] {
			return
		}
	}
	if r.mayBeQuiet(now) && q.round.index == r.applied {
		q.quiet, q.asking, q.until = true, false, now.Mono+quietLeader+r.rand.Int64N(quietLeader)
	}
}

// mayBeQuiet reports whether this leader may ask for quiet, or be quiet.
func (r *Replica) mayBeQuiet(now Now) bool {
	if !r.led || !r.opts.mayBeQuiet() || r.quiescence.idle < quietAfter*r.opts.ElectionTicks || r.busy() ||
		len(r.confState.GetVotersOutgoing()) > 0 || r.awaitsVote() || r.rn.BasicStatus().LeadTransferee != 0 {
		return false
	}
	equal := true
	r.rn.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		equal = equal && pr.Match == r.applied && (id == r.opts.ID || pr.State == tracker.StateReplicate && pr.RecentActive && r.hears(id, now))
	})
	return equal
}

// busy reports whether this replica has work in progress.
func (r *Replica) busy() bool {
	return r.queue.Len() > 0 || r.sealed.Len() > 0 || len(r.held.entries) > 0 || r.followers.due() != 0 || r.election.due != 0 ||
		r.installs || r.incoming != nil || len(r.readmissions) > 0 || r.applied != r.edges.checkpoint
}

// agrees reports whether this follower may be quiet as its leader asked.
func (r *Replica) agrees() bool {
	q := &r.quiescence
	last, err := r.log.LastIndex()
	return err == nil && r.opts.mayBeQuiet() && r.role == raft.StateFollower && r.leader == q.with && r.term == q.term && !r.busy() &&
		r.applied == q.asked.index && last == q.asked.index
}

// reviewQuiet wakes a replica that must not be quiet any more. A follower that was
// woken by a candidate tells its leader.
func (r *Replica) reviewQuiet(now Now, eff *Effects) {
	q := &r.quiescence
	if q.nudges && (r.role != raft.StateFollower || r.leader != q.with || r.term != q.term) {
		q.nudges, q.nudge = false, false
	}
	if q.nudge {
		q.nudge = false
		eff.Messages = append(eff.Messages, r.quietMessage(pb.MsgHeartbeatResp, q.with, quietNote{what: sayWake}))
	}
	if !q.quiet {
		return
	}
	same := r.role == raft.StateLeader && r.led ||
		r.role == raft.StateFollower && r.leader == q.with && r.term == q.term
	if !same || r.busy() || r.applied != q.round.index || now.Mono >= q.until {
		r.wake()
	}
}

// countIdle counts a tick of a replica that is not quiet.
func (r *Replica) countIdle(now Now) {
	q := &r.quiescence
	q.idle++
	if r.busy() {
		q.idle = 0
	}
	q.nudge = q.nudges
	// The only replica has no other to ask.
	if r.role == raft.StateLeader && len(r.confState.GetVoters())+len(r.confState.GetLearners()) == 1 && r.mayBeQuiet(now) {
		q.round = quietNote{sayQuiet, q.round.round + 1, r.applied}
		r.maybeQuiet(now)
	}
}
