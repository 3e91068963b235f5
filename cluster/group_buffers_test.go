package cluster

import (
	"slices"
	"testing"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// lender sends a follower messages in memory that it wants back.
type lender struct {
	*puppet
	back []uint64 // index of the last entry of each message whose memory came back
}

// append brings entries of a term from a leader, replica 2.
func (l *lender) append(term, from, to, commit uint64) {
	m := &pb.Message{
		Type: pb.MsgApp.Enum(), From: new(uint64(2)), To: new(uint64(1)), Term: &term,
		Index: new(from - 1), LogTerm: new(uint64(0)), Commit: &commit,
	}
	if from > 1 {
		t, err := l.log.Term(from - 1)
		if err != nil {
			l.t.Fatal(err)
		}
		m.LogTerm = &t
	}
	for i := from; i <= to; i++ {
		m.Entries = append(m.Entries, &pb.Entry{Term: &term, Index: new(i)})
	}
	l.StepLent(l.now, m, func() { l.back = append(l.back, to) })
	l.advance(1)
	l.store()
	l.advance(1)
}

func (l *lender) want(back ...uint64) {
	l.t.Helper()
	l.Tick(l.now)
	if !slices.Equal(l.back, back) {
		l.t.Errorf("the memory of messages up to %d came back, want %d", l.back, back)
	}
}

func newLender(t *testing.T) *lender { return &lender{puppet: newPuppet(t, 1, 2, 3)} }

func TestMemoryOfMessagesComesBackOnceApplied(t *testing.T) {
	l := newLender(t)
	l.append(1, 1, 3, 0)
	l.want()
	l.append(1, 4, 6, 2) // part of the first message is applied
	l.want()
	l.append(1, 7, 7, 5)
	l.want(3)
	l.append(1, 8, 8, 8)
	l.want(3, 6, 7, 8)
}

// A replica may have passed entries on to send queues. Then it must not return their
// memory.
func TestMemoryStaysWhereAnotherTermBegan(t *testing.T) {
	l := newLender(t)
	l.append(1, 1, 3, 0)
	l.append(2, 4, 4, 4)
	l.want(4)

	l = newLender(t)
	l.append(1, 1, 3, 0)
	l.loans.review(raft.StateLeader, 1)
	l.append(1, 4, 4, 4)
	l.want(4)
}

// A message that Raft refuses may name entries with much higher indexes. The replica
// keeps its memory until those are applied, but still returns the memory of all other
// messages.
func TestRefusedMessageHoldsNoOtherMemory(t *testing.T) {
	l := newLender(t)
	l.append(1, 1, 3, 0)
	l.StepLent(l.now, &pb.Message{
		Type: pb.MsgApp.Enum(), From: new(uint64(2)), To: new(uint64(1)), Term: new(uint64(1)),
		Index: new(uint64(8)), LogTerm: new(uint64(1)), Commit: new(uint64(0)),
		Entries: []*pb.Entry{{Term: new(uint64(1)), Index: new(uint64(9))}},
	}, func() { l.back = append(l.back, 9) })
	l.append(1, 4, 6, 6)
	l.want(3, 6)
	l.append(1, 7, 10, 10)
	l.want(3, 6, 9, 10)
}

// A large message is applied, and only small ones follow. Its entries must not keep its memory for ever.
func TestReplicaForgetsAppliedEntries(t *testing.T) {
	l := newLender(t)
	l.append(1, 1, 100, 100)
	l.append(1, 101, 101, 101)
	if l.applied != 101 {
		t.Fatalf("entry %d is applied, want 101", l.applied)
	}
	for _, e := range l.toApply[:cap(l.toApply)] {
		if e != nil {
			t.Fatalf("the replica still has entry %d", e.GetIndex())
		}
	}
	for _, m := range l.toStep[:cap(l.toStep)] {
		if m != nil {
			t.Fatalf("the replica still has a message with %d entries", len(m.GetEntries()))
		}
	}
}
