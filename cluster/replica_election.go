package cluster

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// When the leader's server goes down, the other servers notice it long before an
// election timeout has passed. Their replicas campaign at once, staggered by rank.
// These campaigns must not disturb each other, or the group waits for the timeout
// after all:
//
//   - A replica that votes for another does not campaign in that term, unless the
//     server of that candidate goes down too. Otherwise only Raft's election timeout
//     is left, which restarts with the vote.
//   - A replica that promises its vote (PreVote) postpones its own campaign, since
//     the candidate asks for the vote itself next.
//   - A replica without a leader that refuses such a promise has the longer log, or
//     has itself campaigned too early, while the other still followed the old leader.
//     It campaigns, perhaps for the second time, in the order of ranks.
//   - A candidate that refuses its vote to another candidate is tied with it. It
//     campaigns again after a while. Each tie doubles the delay between ranks,
//     because ties would repeat where messages take longer than that delay.
//   - A replica that has become a candidate waits for its votes. The campaign that it
//     had planned before is cancelled.
//   - A candidate that refuses a promise campaigns again after a while. It may never
//     get that replica's vote: a late append has made the replica follow the dead
//     leader and ignore the request, or has made its log longer.
//
// A vote counts only when it is on disk, and that may take longer than the election timeout. Each
// timeout would then begin a new term, and discard the votes that are on their way. So:
//
//   - While its own disk lacks its term, a replica does not time out, campaign or promise a vote.
//   - A candidate that has given up just before a vote arrived waits twice as long the next time.
//
// For example, each sync takes 1.5 s. The candidate and its voters write the term together, so it
// leads after 1.5 s. If only the voters are that slow, it leads at its second or third try.
//
// None of this affects safety. A campaign begins with PreVote, which changes no term,
// and no replica that hears a leader grants it.

// mostTies bounds how far ties spread the ranks: to 64 times their usual distance.
const mostTies = 5

// mostLate bounds how long a candidate waits for slow voters: 32 election timeouts.
const mostLate = 5

// election is a replica's part in finding a leader.
type election struct {
	due   int64  // Mono at which to campaign, 0 never
	ties  int    // since there was a leader, at most mostTies
	voted uint64 // term in which it voted, since there was a leader; 0 none
	late  int    // votes that came after it had given up, since there was a leader; at most mostLate
	ticks int    // as a candidate, since there was a leader
}

// storesTerm reports whether an election waits for this replica's own disk.
func (r *Replica) storesTerm() bool { return r.leader == 0 && r.stored < r.term }

// awaitsDisks reports whether Raft must miss a tick, so that the votes of slow disks still count.
func (r *Replica) awaitsDisks() bool {
	if r.storesTerm() {
		return true
	}
	if r.role != raft.StateCandidate {
		return false
	}
	r.election.ticks++
	return r.election.ticks%(1<<r.election.late) != 0
}

// noteLateVote counts a vote for a campaign that this replica has given up.
func (r *Replica) noteLateVote(m *pb.Message) {
	if m.GetType() == pb.MsgVoteResp && !m.GetReject() && m.GetTerm() == r.term && r.role == raft.StatePreCandidate {
		r.election.late = min(r.election.late+1, mostLate)
	}
}

// PeerDown says that the process of another replica has ended. If that replica led,
// or this one had voted for it, this replica campaigns at once instead of waiting for
// the election timeout. PreVote lets it win only if the others have lost the leader
// too. If this replica leads, the other no longer counts for its quorum.
func (r *Replica) PeerDown(now Now, replica uint64) {
	r.keepContact(now)
	r.gone[replica] = true
	r.past.down(replica)
	if r.role == raft.StateLeader {
		r.wake()
	}
	// Ask Raft: messages may have arrived since the last call of observe.
	raftSays := r.rn.BasicStatus()
	chosen := raftSays.Lead == 0 && raftSays.GetVote() == replica
	if replica == r.opts.ID || raftSays.Lead != replica && !chosen {
		return
	}
	if err := r.rn.ForgetLeader(); err == nil {
		r.wake()
		r.scheduleCampaign(now, 0, 1)
	}
}

// forgetSilentLeader makes a replica that cannot campaign forget a leader that it does not hear any
// more. Raft does that for the others. Without it, a server would report for
// ever that its group has a leader, and nobody could form the group again.
func (r *Replica) forgetSilentLeader(now Now) {
	if r.role == raft.StateFollower && r.leader != 0 && now.Mono-r.heard[r.leader] > 2*r.opts.electionTimeout() &&
		(r.beforeEra() || !slices.Contains(r.confState.GetVoters(), r.opts.ID)) {
		_ = r.rn.ForgetLeader() // a follower always can
	}
}

// scheduleCampaign plans a campaign after a time. Rank and a random part keep it
// apart from those of other replicas.
func (r *Replica) scheduleCampaign(now Now, after time.Duration, spread int64) {
	delay := int64(r.opts.Rank)*int64(rankDelay) + r.rand.Int64N(int64(rankDelay)/2)
	r.election.due = now.Mono + 1 + int64(after) + spread*delay
}

// campaignDue campaigns if it is time, and reports whether it was. Raft refuses while
// a configuration change is unapplied, or if this replica is not a voter. Then the
// election timeout remains.
func (r *Replica) campaignDue(now Now) bool {
	if r.election.due == 0 || now.Mono < r.election.due {
		return false
	}
	if r.storesTerm() {
		r.scheduleCampaign(now, standBack, 2<<r.election.ties)
		return false
	}
	r.election.due = 0
	if !r.beforeEra() {
		_ = r.rn.Campaign() // as above
	}
	return true
}

// voting examines the answers to candidates that are about to be sent, and plans or
// cancels this replica's own campaign accordingly.
func (r *Replica) voting(now Now, answers []*pb.Message) {
	if r.leader != 0 {
		return
	}
	e := &r.election
	for _, m := range answers {
		switch t := m.GetType(); {
		case t == pb.MsgVoteResp && !m.GetReject(): // or to itself
			e.due, e.voted = 0, m.GetTerm()
		case t == pb.MsgVoteResp && r.role == raft.StateCandidate:
			r.scheduleCampaign(now, standBack, 2<<e.ties)
			e.ties = min(e.ties+1, mostTies)
		case t == pb.MsgPreVoteResp && !m.GetReject():
			if planned := e.due; planned != 0 {
				r.scheduleCampaign(now, standBack, 1)
				e.due = max(e.due, planned)
			}
		case t == pb.MsgPreVoteResp && e.due == 0 && e.voted != r.term:
			r.scheduleCampaign(now, 0, 1)
		case t == pb.MsgPreVoteResp && e.due == 0 && r.role == raft.StateCandidate:
			r.scheduleCampaign(now, standBack, 1)
		}
	}
}
