package cluster

import (
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// successorAsked returns the replica that the leader has asked to campaign.
func (p *puppet) successorAsked() (to uint64) {
	for _, m := range p.out {
		if m.GetType() == pb.MsgTimeoutNow {
			to = m.GetTo()
		}
	}
	return to
}

// If the leader's disk stalls for longer than the election timeout, the leader hands over
// to a follower that has the log. It does not if the followers are stalled, too, or if
// writes are only slow.
func TestLeaderWithStalledDiskHandsOver(t *testing.T) {
	for name, test := range map[string]struct {
		voters    []uint64
		followers bool // store and answer
		pause     int  // ticks between writes that the leader's disk completes; 0 is never
		yields    bool
	}{
		"stalled":              {[]uint64{1, 2, 3}, true, 0, true},
		"slow":                 {[]uint64{1, 2, 3}, true, 9, false},
		"all stalled":          {[]uint64{1, 2, 3}, false, 0, false},
		"needed for a quorum":  {[]uint64{1, 2}, true, 0, false},
		"the only one":         {[]uint64{1}, true, 0, false},
		"stalled, one of five": {[]uint64{1, 2, 3, 4, 5}, true, 0, true},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPuppet(t, test.voters...)
			p.lead()
			p.store()
			p.Propose(Proposal{Command: []byte("x")})
			p.advance(time.Millisecond)
			if test.followers {
				p.answer()
			}
			yields := uint64(0)
			for n := 1; n <= 3*p.opts.ElectionTicks && yields == 0; n++ {
				p.Tick(p.now)
				p.advance(p.opts.Tick)
				yields, p.eff.YieldsTo = p.eff.YieldsTo, 0
				if yields != 0 && n <= p.opts.ElectionTicks {
					t.Errorf("the leader hands over after %d ticks", n)
				}
				if yields != 0 && p.successorAsked() != yields {
					t.Errorf("replica %d is asked to campaign, want %d", p.successorAsked(), yields)
				}
				if test.pause > 0 && n%test.pause == 0 {
					p.store()
					p.Propose(Proposal{Command: []byte("x")})
					p.advance(0)
				}
				p.answerAs(test.followers)
			}
			if (yields != 0) != test.yields {
				t.Errorf("the leader hands over to %d; want that it hands over: %v", yields, test.yields)
			}
		})
	}
}

// answerAs answers heartbeats, and appends only if the followers store.
func (p *puppet) answerAs(stores bool) {
	for _, m := range p.out {
		if m.GetType() == pb.MsgHeartbeat {
			p.Step(p.now, &pb.Message{Type: pb.MsgHeartbeatResp.Enum(), From: m.To, To: m.From, Term: m.Term})
		}
	}
	if stores {
		p.answer()
	}
	p.out = nil
}
