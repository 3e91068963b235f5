package cluster

import (
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// The numbers of readers begin again after a restart. The leader's answer to the earlier run may arrive late.
// It says nothing about the entries that were committed since then.
func TestAnAnswerToAnEarlierRunConfirmsNoRead(t *testing.T) {
	p := newPuppet(t, 1, 2, 3)
	ask := func() (confirmed *bool, answer *pb.Message) {
		t.Helper()
		p.hears(pb.MsgHeartbeat, 2, 5)
		p.store()
		p.out = nil
		confirmed = p.beginRead(1)
		at := slices.IndexFunc(p.out, func(m *pb.Message) bool { return m.GetType() == pb.MsgReadIndex })
		if at < 0 {
			t.Fatal("the follower has not asked its leader")
		}
		m := p.out[at]
		return confirmed, &pb.Message{Type: pb.MsgReadIndexResp.Enum(), From: m.To, To: m.From, Term: new(uint64(5)), Entries: m.Entries}
	}
	_, late := ask()

	p.advance(time.Millisecond)
	machine := &blank{}
	restarted, err := NewReplica(p.opts, p.log, machine, machine, p.now)
	if err != nil {
		t.Fatal(err)
	}
	p.Replica = restarted
	confirmed, answer := ask()
	p.Step(p.now, late)
	p.advance(0)
	if *confirmed {
		t.Fatal("the answer to the earlier run has confirmed the read")
	}
	p.Step(p.now, answer)
	p.advance(0)
	if !*confirmed {
		t.Fatal("its own answer has not confirmed the read")
	}
}
