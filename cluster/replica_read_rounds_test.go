package cluster

import (
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// answerQuestions lets the followers answer, but those that are down. It returns all that were asked.
func (p *puppet) answerQuestions(down ...uint64) (asked []uint64) {
	out := p.out
	p.out = nil
	for _, m := range out {
		if !isQuestion(m) {
			continue
		}
		asked = append(asked, m.GetTo())
		if !slices.Contains(down, m.GetTo()) {
			p.Step(p.now, &pb.Message{Type: pb.MsgHeartbeatResp.Enum(), From: m.To, To: m.From, Term: m.Term, Context: m.Context})
		}
	}
	p.advance(time.Microsecond)
	return asked
}

// beginRead asks for a confirmed read.
func (p *puppet) beginRead(number int) (confirmed *bool) {
	confirmed = new(bool)
	p.Read(uint64(number), func() { *confirmed = true })
	p.advance(time.Microsecond)
	return confirmed
}

func TestAReadAsksOnlyAMajority(t *testing.T) {
	for _, voters := range [][]uint64{{1, 2}, {1, 2, 3}, {1, 2, 3, 4}, {1, 2, 3, 4, 5}} {
		p := gatheringLeader(t, voters...)
		p.commit()
		for i := range 10 {
			confirmed := p.beginRead(i + 1)
			if asked := p.answerQuestions(); len(asked) != len(voters)/2 || !*confirmed {
				t.Fatalf("%d voters: the leader has asked %v; confirmed: %v", len(voters), asked, *confirmed)
			}
		}
	}
}

func TestOnlyOneReadWaitsForAFailedFollower(t *testing.T) {
	p := gatheringLeader(t, 1, 2, 3)
	p.commit()
	p.advance(keepFor)
	confirmed := p.beginRead(1)
	p.answerQuestions(2)
	wait := time.Duration(p.Deadline() - p.now.Mono)
	if *confirmed || wait <= 0 || wait > keepFor {
		t.Fatalf("confirmed without an answer: %v; the leader wakes in %v", *confirmed, wait)
	}
	p.advance(wait)
	for i := range 10 {
		p.answerQuestions(2)
		if !*confirmed {
			t.Fatalf("read %d waits for the failed follower", i+1)
		}
		confirmed = p.beginRead(i + 2)
	}
}

// While reads are under way, each heartbeat is a question. A spare that got none would campaign.
func TestASpareHearsItsLeaderDuringReads(t *testing.T) {
	p := gatheringLeader(t, 1, 2, 3)
	p.commit()
	for i := range int(keepMost/time.Millisecond) + 1 {
		p.beginRead(i + 1)
		if slices.Contains(p.answerQuestions(), 3) {
			return
		}
		p.advance(time.Millisecond)
	}
	t.Fatalf("the spare got no heartbeat for %v", keepMost)
}

func TestReadsLeaveAFollowerThatTurnsSlow(t *testing.T) {
	p := gatheringLeader(t, 1, 2, 3)
	p.commit()
	p.beginRead(1)
	p.advance(keepFor / 2)
	slow := p.answerQuestions()
	p.beginRead(2)
	if next := p.answerQuestions(); len(next) != 1 || slices.Equal(next, slow) {
		t.Fatalf("after a slow answer of %v, the leader has asked %v", slow, next)
	}
}
