package cluster_test

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perdure/perdure/internal/testwait"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/clustertest"
)

// solo makes the trio a group whose only voter is on the first server.
func (c *trio) solo() {
	for i, g := range c.groups {
		if err := g.Close(); err != nil {
			c.t.Fatal(err)
		}
		c.machines[i] = &tally{}
	}
	c.logs[0] = clustertest.NewMemLog(clustertest.Async, 1, []uint64{1})
	c.start(0)
}

// read starts a read replica on a server.
func (c *trio) read(i int) {
	c.t.Helper()
	id, err := c.groups[0].AdmitReader(c.t.Context(), uint64(i+1), 3)
	if err != nil {
		c.t.Fatal(err)
	}
	c.startAs(i, id, clustertest.NewMemLog(clustertest.Async, id, []uint64{1}))
}

func (c *trio) until(what string, ok func() bool) {
	c.t.Helper()
	testwait.Poll{Limit: 20 * time.Second, Every: 20 * time.Millisecond}.Until(c.t, what, func() bool {
		synctest.Wait()
		return ok()
	})
}

// Read replicas get all data and never a vote. The group works without them, and does not wait
// for them.
func TestReadReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTrioWith(t, 2, cluster.Beat)
		var mute atomic.Uint64
		defer c.live(&mute)()
		c.solo()
		c.leader()
		for n := range 50 {
			<-propose(t, c.groups[0], fmt.Sprint(n))
		}
		c.read(1)
		c.read(2)
		c.until("both have what the group had", func() bool { return c.groups[1].Learns() && c.groups[2].Learns() })
		for i := range c.groups {
			if !c.confirms(i, time.Second) || len(c.machines[i].commands) != 50 {
				t.Errorf("replica %d has %d commands, want 50", i, len(c.machines[i].commands))
			}
		}
		time.Sleep(20 * time.Second)
		if got := c.groups[0].Voters(); !slices.Equal(got, []uint64{1}) {
			t.Errorf("voters %v", got)
		}
		before := c.messages()
		time.Sleep(20 * time.Second)
		if sent := c.messages() - before; sent != 0 {
			t.Errorf("%d messages in 20 s without traffic: the group is not quiet", sent)
		}
		if !c.confirms(2, time.Second) {
			t.Error("a quiet read replica confirms no read")
		}
		c.net.isolate(2, true)
		c.net.isolate(3, true)
		if a := <-propose(t, c.groups[0], "alone"); a.err != nil {
			t.Errorf("without the read replicas: %v", a.err)
		}
		if c.confirms(1, time.Second) {
			t.Error("a read replica that is cut off confirms a read")
		}
		time.Sleep(30 * time.Second)
		if c.groups[1].Leads() || c.groups[2].Leads() {
			t.Error("a read replica leads")
		}
		c.net.isolate(2, false)
		c.net.isolate(3, false)
		c.settle(0, 1, 2)
	})
}

// A read replica that has lost its data gets another replica. It gets its vote when the group
// shall have that, and is taken out when the group shall not have it any more.
func TestReadReplicasChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTrio(t)
		c.solo()
		c.leader()
		<-propose(t, c.groups[0], "a")
		c.read(1)
		c.read(2)
		c.until("both learn", func() bool { return c.groups[1].Learns() && c.groups[2].Learns() })
		if err := c.groups[1].Close(); err != nil {
			t.Fatal(err)
		}
		c.read(1) // with an empty log
		c.until("it learns again", func() bool { return c.groups[1].Learns() })
		members := []cluster.Member{{Replica: 1, Server: 1}, {Replica: 2, Server: 2}, {Replica: 3, Server: 3}}
		for i := range c.groups {
			c.groups[i].SetMembers(members, 5, []uint64{1, 2, 3})
		}
		c.until("all have a vote", func() bool { return len(c.groups[0].Voters()) == 3 && c.groups[0].Fits(t.Context()) })
		c.settle(0, 1, 2)
		for i := range c.groups {
			c.groups[i].SetMembers(members, 6, []uint64{1})
		}
		c.until("only one has a vote", func() bool {
			return slices.ContainsFunc(c.groups[:], func(g *cluster.Group) bool {
				return g.Leads() && slices.Equal(g.Voters(), []uint64{1}) && g.Fits(t.Context())
			})
		})
	})
}

// A leader that knows no seats keeps read replicas and gives them no vote. One that knows them
// removes those that the group shall not have.
func TestReadReplicaLeaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTrio(t)
		c.solo()
		c.leader()
		c.read(1)
		c.read(2)
		c.until("both learn", func() bool { return c.groups[1].Learns() && c.groups[2].Learns() })
		members := []cluster.Member{{Replica: 1, Server: 1}, {Replica: 2, Server: 2}, {Replica: 3, Server: 3}}
		c.groups[0].SetMembers(members, 2, []uint64{1}) // from before there were read replicas
		time.Sleep(time.Second)
		if s, err := c.groups[0].Status(t.Context()); err != nil || len(s.Seats) != 3 {
			t.Errorf("seats %+v: an earlier definition removes read replicas: %v", s.Seats, err)
		}
		c.groups[0].SetMembers(members, 5, []uint64{1}, 3)
		c.until("one has left", func() bool {
			s, err := c.groups[0].Status(t.Context())
			return err == nil && len(s.Seats) == 2 && c.groups[0].Fits(t.Context())
		})
		if s, err := c.groups[0].Status(t.Context()); err != nil || s.Seats[1].ID != 3 || s.Seats[1].Learner == 0 {
			t.Errorf("seats %+v, want that of the second read replica: %v", s.Seats, err)
		}
	})
}
