package cluster

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// Advance does all the work that is possible now. It seals proposals, applies
// committed entries, and adds to eff what the shell must do. The shell calls it after
// feeding inputs, and again after Stored. An error is final.
func (r *Replica) Advance(now Now, eff *Effects) error {
	r.now = now
	if r.failed != nil {
		return r.failed
	}
	from := len(eff.Messages)
	for {
		r.leap()
		r.keepGate(now, eff)
		r.seal(now)
		r.changeGate(now)
		r.changeMembers(now)
		if !r.rn.HasReady() {
			// Campaign only after all input is processed: it may be a reason to
			// postpone the campaign.
			if !r.followUrge(now) && !r.campaignDue(now) {
				break
			}
			continue
		}
		if err := r.ready(now, eff); err != nil {
			return err
		}
	}
	eff.Messages = r.followers.flush(now, eff.Messages)
	r.attendStandbys(now, eff, from)
	r.testify(now, eff)
	r.answerReaders()
	r.dropIncoming()
	r.maybeTrim(now)
	r.reviewQuiet(now, eff)
	return r.maybeCheckpoint(now)
}

func (r *Replica) ready(now Now, eff *Effects) error {
	rd := r.rn.Ready()
	r.observe(rd)
	r.confirmReads(rd.ReadStates)
	leads := r.role == raft.StateLeader
	if !leads {
		// A former leader, which may have been removed, sends the appends that it still keeps.
		eff.Messages = r.followers.release(eff.Messages)
	} else if r.gate.first == 0 {
		if r.checkElection(); r.failed != nil {
			return r.failed
		}
		if err := r.takeGate(); err != nil {
			return err
		}
	}
	r.toApply, r.toStep = r.toApply[:0], r.toStep[:0]
	for _, m := range rd.Messages {
		switch {
		case m.GetTo() == raft.LocalAppendThread:
			w, err := r.storageWrite(m)
			if err != nil {
				return err
			}
			r.voting(now, w.responses)
			r.gate.appending(m.GetEntries())
			eff.Writes = append(eff.Writes, w)
		case m.GetTo() == raft.LocalApplyThread:
			r.toApply = append(r.toApply, m.GetEntries()...)
			r.toStep = append(r.toStep, m.GetResponses()...)
		case m.GetType() == pb.MsgSnap:
			s, err := r.capture(m)
			if err != nil {
				return err
			}
			eff.Snapshots = append(eff.Snapshots, s)
		case leads && m.GetType() == pb.MsgApp:
			if !r.delays(m) {
				eff.Messages = r.followers.pass(m, r.maySpare(), now, eff.Messages)
			}
		case leads && isQuestion(m):
			r.addClock(now, m)
			r.addCommitTerm(m)
			r.addApplied(m)
			eff.Messages = r.followers.ask(m, r.maySpare(), now, eff.Messages)
		default:
			r.addQuietNote(now, m)
			r.addClock(now, m)
			r.addCommitTerm(m)
			r.addApplied(m)
			eff.Messages = append(eff.Messages, m)
		}
	}
	if err := r.apply(now, r.toApply); err != nil {
		return err
	}
	for _, m := range r.toStep {
		if err := r.rn.Step(m); err != nil && !errors.Is(err, raft.ErrStepPeerNotFound) { // it has lost its vote
			return fmt.Errorf("cluster: group %d: %w", r.opts.Group, err)
		}
	}
	// Each entry keeps the whole message in memory that brought it.
	clear(r.toApply)
	clear(r.toStep)
	return nil
}

// maySpare returns the voters, if some of them may get their entries later.
func (r *Replica) maySpare() []uint64 {
	if r.opts.Gather == 0 {
		return nil
	}
	return r.Voters()
}

// Settle lets the leader's machine deliver messages. The shell calls it after a round
// of inputs, when nothing is left to advance.
func (r *Replica) Settle(now Now) {
	if r.led {
		r.leading.Settled(r.Quorum(now), now)
	}
}

// Deadline returns when, in Now.Mono, Advance should run even if nothing else
// happens; 0 is never.
func (r *Replica) Deadline() int64 {
	d := earliest(earliest(r.election.due, r.followers.due()), r.quiescence.until)
	d = earliest(d, r.site.deadline())
	// While Raft refuses an entry or the gate holds, the machine is not asked for more commands. The
	// next tick tries again.
	if !r.led || len(r.held.entries) > 0 || r.gate.held {
		return d
	}
	due, until := r.leading.Deadline(), r.gathering(r.now)
	if until != 0 && (r.unsealed > 0 || due != 0 && due < until) {
		due = until
	}
	return earliest(d, due)
}

func earliest(a, b int64) int64 {
	if a == 0 || b != 0 && b < a {
		return b
	}
	return a
}
