package cluster

import (
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// Raft drops the end of a joint configuration while the leadership is being transferred. The
// transfer fails, and no client sends anything. The configuration must end all the same.
func TestJointConfigurationEndsAfterAFailedTransfer(t *testing.T) {
	p := newPuppet(t, 1, 2, 3)
	p.lead()
	change := &pb.ConfChangeV2{Changes: []*pb.ConfChangeSingle{single(pb.ConfChangeRemoveNode, 3), single(pb.ConfChangeAddNode, 4)}}
	if err := p.rn.ProposeConfChange(change); err != nil {
		t.Fatal(err)
	}
	p.advance(0)
	p.Transfer(2) // which never campaigns
	p.store()
	p.answer()
	p.advance(0)
	if p.Voters() != nil {
		t.Fatalf("the configuration is not joint: %v", p.confState)
	}
	for range 5 * p.opts.ElectionTicks {
		for id := uint64(2); id <= 4; id++ {
			p.hears(pb.MsgHeartbeatResp, id, p.term)
		}
		p.Tick(p.now)
		p.advance(50 * time.Millisecond)
		p.store()
		p.answer()
	}
	if !p.led || len(p.Voters()) != 3 {
		t.Errorf("the replica leads: %v; the configuration is %v", p.led, p.confState)
	}
}
