package cluster_test

import (
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/perdure/perdure/cluster"
)

// count returns how many messages of a type were sent so far.
func (n *network) count(kind pb.MessageType) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.sent[kind]
}

func TestALonePublisherCostsOneRoundTripToEachFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTrio(t)
		at := c.leader()
		c.settle(0, 1, 2)
		appends, answers := c.net.count(pb.MsgApp), c.net.count(pb.MsgAppResp)
		const n = 200
		for range n {
			if a := <-propose(t, c.groups[at], "x"); a.err != nil {
				t.Fatal(a.err)
			}
		}
		// Heartbeats may ask for one more here and there.
		if got := c.net.count(pb.MsgApp) - appends; got > 2*n+n/10 {
			t.Errorf("%d appends for %d entries and two followers", got, n)
		}
		if got := c.net.count(pb.MsgAppResp) - answers; got > 2*n+n/10 {
			t.Errorf("%d answers for %d entries and two followers", got, n)
		}
	})
}

func TestFollowersLearnOfACommitBeforeTheNextHeartbeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTrioWith(t, 3, 0)
		at := c.leader()
		c.settle(0, 1, 2)
		for i := range 50 {
			beats := c.net.count(pb.MsgHeartbeat)
			if a := <-propose(t, c.groups[at], "x"); a.err != nil {
				t.Fatal(a.err)
			}
			time.Sleep(6 * time.Millisecond)
			synctest.Wait()
			if c.net.count(pb.MsgHeartbeat) != beats {
				continue // it would have told them
			}
			for i, g := range c.groups {
				s, err := g.Status(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				if s.Applied < s.Commit || len(c.machines[i].commands) != len(c.machines[at].commands) {
					t.Fatalf("replica %d applied %d commands, the leader %d", i, len(c.machines[i].commands), len(c.machines[at].commands))
				}
			}
			time.Sleep(time.Duration(i) * time.Millisecond) // so that heartbeats fall anywhere
		}
	})
}

// Proposals that do not wake the loop must not be left in the inbox.
func TestGatheredProposalsAreAllAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTrio(t)
		at := c.leader()
		c.settle(0, 1, 2)
		c.net.mu.Lock()
		c.net.later = true
		c.net.mu.Unlock()
		const rounds, each = 20, 10
		appends, began := c.net.count(pb.MsgApp), time.Now()
		for range rounds {
			var answers []<-chan answer
			for range each {
				answers = append(answers, propose(t, c.groups[at], "x"))
				synctest.Wait()
			}
			for _, answered := range answers {
				if a := <-answered; a.err != nil {
					t.Fatal(a.err)
				}
			}
		}
		if got, took := c.net.count(pb.MsgApp)-appends, time.Since(began); got > 3*rounds || took >= cluster.Gather { // by the fake clock
			t.Errorf("%d appends for %d rounds of %d proposals, after %v", got, rounds, each, took)
		}
	})
}
