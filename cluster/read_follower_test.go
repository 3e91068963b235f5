package cluster

import (
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// askLeader begins a read at a follower of replica 2. It returns the leader's answer, without delivering it.
func (p *puppet) askLeader(number int) (confirmed *bool, answer *pb.Message) {
	p.t.Helper()
	p.hears(pb.MsgHeartbeat, 2, 5)
	p.store()
	p.out = nil
	confirmed = p.beginRead(number)
	at := slices.IndexFunc(p.out, func(m *pb.Message) bool { return m.GetType() == pb.MsgReadIndex })
	if at < 0 {
		p.t.Fatal("the follower has not asked its leader")
	}
	m := p.out[at]
	return confirmed, &pb.Message{Type: pb.MsgReadIndexResp.Enum(), From: m.To, To: m.From, Term: new(uint64(5)), Entries: m.Entries}
}

// The group may commit an entry between two reads, so the answer to the first says nothing about the second.
func TestAnAnswerConfirmsNoLaterRead(t *testing.T) {
	p := newPuppet(t, 1, 2, 3)
	first, answer := p.askLeader(1)
	second, _ := p.askLeader(2)
	p.Step(p.now, answer)
	p.advance(0)
	if !*first || *second {
		t.Fatalf("confirmed: the first read %v, the second %v; want only the first", *first, *second)
	}
}

func TestAReadWaitsForTheLastCommittedEntry(t *testing.T) {
	for _, missing := range []uint64{0, 1} {
		p := newPuppet(t, 1, 2, 3)
		confirmed, answer := p.askLeader(1)
		answer.Index = new(p.applied + missing)
		p.Step(p.now, answer)
		p.advance(0)
		if *confirmed != (missing == 0) {
			t.Errorf("the follower lacks %d entries; confirmed: %v", missing, *confirmed)
		}
	}
}

// The numbers of readers begin again after a restart. The leader's answer to the earlier run may arrive late.
// It says nothing about the entries that were committed since then.
func TestAnAnswerToAnEarlierRunConfirmsNoRead(t *testing.T) {
	p := newPuppet(t, 1, 2, 3)
	_, late := p.askLeader(1)

	p.advance(time.Millisecond)
	machine := &blank{}
	restarted, err := NewReplica(p.opts, p.log, machine, machine, p.now)
	if err != nil {
		t.Fatal(err)
	}
	p.Replica = restarted
	confirmed, answer := p.askLeader(1)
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
