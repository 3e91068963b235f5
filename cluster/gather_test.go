package cluster

import (
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// gatheringLeader returns an idle leader whose followers answer in the order of their ids.
func gatheringLeader(t *testing.T, voters ...uint64) *puppet {
	p := newPuppet(t, voters...)
	p.opts.Gather = Gather
	p.lead()
	p.store()
	p.advance(keepFor)
	return p
}

// proposeEach proposes commands of size bytes, each in a turn of its own.
func (p *puppet) proposeEach(n, size int) {
	for range n {
		p.Propose(Proposal{Command: make([]byte, size)})
		p.advance(time.Microsecond)
	}
}

func TestSmallProposalsShareTheNextEntry(t *testing.T) {
	p := gatheringLeader(t, 1, 2)
	if p.proposeEach(1, 100); p.appended(2) != 1 {
		t.Fatal("an idle leader has waited with a proposal")
	}
	if p.proposeEach(20, 100); p.appended(2) != 1 {
		t.Fatalf("%d entries are on their way", p.appended(2))
	}
	p.store()
	p.answer()
	p.advance(0)
	if p.appended(2) != 1 || p.inEntries != 20 {
		t.Fatalf("after the commit, %d proposals are in %d entries", p.inEntries, p.appended(2))
	}
}

// Distant followers must not double the time of a proposal.
func TestGatheringEndsInTime(t *testing.T) {
	p := gatheringLeader(t, 1, 2)
	p.proposeEach(1, 100)
	due := p.now.Mono + int64(Gather)
	p.proposeEach(5, 100)
	if got := p.Deadline(); got != due {
		t.Fatalf("deadline %d, want %d", got, due)
	}
	p.advance(time.Duration(due - p.now.Mono))
	if p.appended(2) != 2 || p.inEntries != 6 {
		t.Fatalf("%d proposals are in %d entries", p.inEntries, p.appended(2))
	}
	if got := p.Deadline(); got != 0 {
		t.Fatalf("deadline %d, although nothing waits", got)
	}
}

func TestLargeProposalsAreNotGathered(t *testing.T) {
	p := gatheringLeader(t, 1, 2)
	if p.proposeEach(5, gatherBytes); p.appended(2) != 5 || p.unsealed != 0 {
		t.Fatalf("%d entries are on their way, and %d bytes wait", p.appended(2), p.unsealed)
	}
}

// A proposal waits only for an entry that is being replicated, however soon it follows the last one.
func TestProposalsDoNotWaitForEachOther(t *testing.T) {
	p := gatheringLeader(t, 1, 2)
	for i := range 100 {
		if p.proposeEach(1, 100); p.appended(2) != 1 {
			t.Fatalf("proposal %d waits", i)
		}
		p.store()
		p.answer()
		p.advance(0)
	}
}

// commit proposes a command, and lets the followers answer but those that are down. It returns how many
// appends with entries each one got.
func (p *puppet) commit(down ...uint64) map[uint64]int {
	p.proposeEach(1, 100)
	p.store()
	p.out = slices.DeleteFunc(p.out, func(m *pb.Message) bool { return slices.Contains(down, m.GetTo()) })
	got := map[uint64]int{}
	for _, m := range p.out {
		got[m.GetTo()] += min(1, len(m.GetEntries()))
	}
	p.answer()
	p.advance(time.Microsecond)
	return got
}

func TestSparesGetTheirEntriesTogether(t *testing.T) {
	for _, voters := range [][]uint64{{1, 2, 3}, {1, 2, 3, 4}, {1, 2, 3, 4, 5}} {
		p := gatheringLeader(t, voters...)
		if got := p.commit(); len(got) != len(voters)-1 {
			t.Fatalf("%d voters: an idle leader has sent its entry only to %v", len(voters), got)
		}
		for range 10 {
			if got := p.commit(); len(got) != len(voters)/2 || p.inEntries > 0 {
				t.Fatalf("%d voters: an entry went to %v, and %d proposals wait", len(voters), got, p.inEntries)
			}
		}
		p.advance(time.Duration(p.Deadline()-p.now.Mono) + keepFor)
		spare := voters[len(voters)-1]
		if p.out = slices.DeleteFunc(p.out, func(m *pb.Message) bool { return m.GetTo() != spare }); len(p.out) != 1 || p.appended(spare) != 10 || p.out[0].GetCommit() != p.applied {
			t.Fatalf("%d voters: the spare got %v, want 10 committed entries in one append", len(voters), p.out)
		}
	}
}

func TestASpareGetsLargeEntriesAtOnce(t *testing.T) {
	p := gatheringLeader(t, 1, 2, 3)
	p.commit()
	if p.proposeEach(1, smallBytes); p.appended(2) != 1 || p.appended(3) != 1 {
		t.Fatalf("the followers got %d and %d entries", p.appended(2), p.appended(3))
	}
}

func TestASpareTakesThePlaceOfAFailedFollower(t *testing.T) {
	p := gatheringLeader(t, 1, 2, 3)
	p.commit()
	if got := p.commit(2); len(got) != 0 || p.Deadline() == 0 || p.Deadline() > p.now.Mono+int64(keepFor) {
		t.Fatalf("the entry went to %v, and the leader wakes in %v", got, time.Duration(p.Deadline()-p.now.Mono))
	}
	p.advance(keepFor)
	p.out = slices.DeleteFunc(p.out, func(m *pb.Message) bool { return m.GetTo() == 2 })
	p.answer()
	p.advance(0)
	for i := range 10 {
		if p.inEntries > 0 {
			t.Fatalf("proposal %d waits for the failed follower", i)
		}
		p.commit(2)
	}
}

// The leader hands over to the follower with most of the log, and then by weight.
func TestASpareCanSucceedTheLeader(t *testing.T) {
	p := gatheringLeader(t, 1, 2, 3)
	for range 5 {
		p.commit()
	}
	if got := p.successor(map[uint64]int{2: 1, 3: 2}, p.now); got != 3 {
		t.Fatalf("successor %d, want the heavier one", got)
	}
	p.Transfer(3)
	if p.advance(0); p.appended(3) != 4 {
		t.Fatalf("the successor got %d of the 4 entries that it lacks", p.appended(3))
	}
}

func TestASpareRestsLongerWhileOthersCommit(t *testing.T) {
	p := gatheringLeader(t, 1, 2, 3)
	p.commit()
	for range 5 {
		began := p.now.Mono
		for p.commit()[3] == 0 && p.now.Mono-began <= int64(keepMost) {
			p.advance(time.Millisecond)
		}
		if rested := time.Duration(p.now.Mono - began); rested < keepMost-keepFor || rested > keepMost {
			t.Fatalf("the spare got entries after %v", rested)
		}
	}
}

func TestASpareWithAReaderLearnsOfAllCommits(t *testing.T) {
	for withheld := range 3 {
		p := gatheringLeader(t, 1, 2, 3)
		for range 1 + withheld {
			p.commit()
		}
		p.Step(p.now, &pb.Message{Type: pb.MsgReadIndex.Enum(), From: new(uint64(3)), To: new(uint64(1)), Entries: []*pb.Entry{{Data: []byte("r")}}})
		p.advance(0)
		told := slices.ContainsFunc(p.out, func(m *pb.Message) bool { return m.GetTo() == 3 && m.GetCommit() == p.applied })
		if !told || p.appended(3) != withheld {
			t.Fatalf("the spare lacks %d entries, and got %v", withheld, p.out)
		}
	}
}
