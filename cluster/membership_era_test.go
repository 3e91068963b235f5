package cluster_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/clustertest"
)

// standbys is a trio whose first server has the only voter. The others have read replicas.
type standbys struct {
	*trio
	ids [3]uint64
}

func newStandbys(t *testing.T, mode clustertest.Mode) *standbys {
	c := &standbys{trio: newTrio(t), ids: [3]uint64{1}}
	c.solo()
	c.leader()
	for i := 1; i < 3; i++ {
		var err error
		if c.ids[i], err = c.groups[0].AdmitReader(t.Context(), uint64(i+1), 3); err != nil {
			t.Fatal(err)
		}
		c.logs[i] = clustertest.NewMemLog(mode, c.ids[i], []uint64{1})
		c.startAs(i, c.ids[i], c.logs[i])
	}
	c.commit(0, "a", "b")
	c.settle(0, 1, 2)
	return c
}

func (c *standbys) commit(leader int, commands ...string) {
	c.t.Helper()
	for _, command := range commands {
		if a := <-propose(c.t, c.groups[leader], command); a.err != nil {
			c.t.Fatal(a.err)
		}
	}
}

// pledge stops a replica, and describes its log.
func (c *standbys) pledge(i int) cluster.Description {
	c.t.Helper()
	if err := c.groups[i].Close(); err != nil {
		c.t.Fatal(err)
	}
	d, err := cluster.Describe(c.logs[i], c.ids[i])
	if err != nil {
		c.t.Fatal(err)
	}
	return d
}

// begin makes a server the source of an era whose voters are on the second and the third server.
func (c *standbys) begin(source int, number, index, term uint64) error {
	return cluster.BeginEra(c.t.Context(), c.logs[source], cluster.Era{
		Number: number, Index: index, Term: term, Commands: [][]byte{fmt.Appendf(nil, "fork %d", number)},
		Voters: []cluster.Seat{{ID: 2, Replica: c.ids[1]}, {ID: 3, Replica: c.ids[2]}},
	})
}

// enter starts a replica in an era. The epoch stays, so only the era keeps the old leader out.
func (c *standbys) enter(i int, era uint64) {
	c.t.Helper()
	c.machines[i] = &tally{}
	var err error
	if c.groups[i], err = cluster.StartGroup(c.hosts[i], cluster.GroupConfig{
		Options: cluster.Options{Group: 7, ID: c.ids[i], Era: era, Rank: i, Tick: 50 * time.Millisecond, HeartbeatTicks: 2, ElectionTicks: 10},
		Name:    "test", Members: []cluster.Member{{Replica: 1, Server: 1}, {Replica: 2, Server: 2}, {Replica: 3, Server: 3}},
		OnFail: func(err error) { c.t.Error(err) },
	}, c.logs[i], c.machines[i], c.machines[i]); err != nil {
		c.t.Fatal(err)
	}
}

func (c *standbys) wantCommands(want ...string) {
	c.t.Helper()
	c.settle(1, 2)
	for i := 1; i < 3; i++ {
		var got []string
		if err := c.groups[i].Do(c.t.Context(), func(cluster.Now) { got = slices.Clone(c.machines[i].commands) }); err != nil || !slices.Equal(got, want) {
			c.t.Errorf("server %d has applied %q, want %q (%v)", i+1, got, want, err)
		}
	}
}

// The old leader runs all the time, and reaches both standbys again.
func TestEraContinuesByTheLog(t *testing.T) {
	for _, mode := range []clustertest.Mode{clustertest.Memory, clustertest.Async} {
		synctest.Test(t, func(t *testing.T) {
			c := newStandbys(t, mode)
			behind := c.pledge(2)
			c.commit(0, "c")
			c.settle(0, 1)
			best := c.pledge(1)
			c.commit(0, "lost", "lost too")
			if !best.Admitted || best.Compare(behind) <= 0 || best.Time <= behind.Time || fmt.Sprint(best.Newest.Voters) != "[[1]]" ||
				!best.Keeps(best.Commit, behind) || behind.Keeps(behind.Commit, best) {
				t.Fatalf("best %+v, behind %+v", best, behind)
			}
			if err := c.begin(1, 2, best.Commit-1, best.CommitTerm); err == nil {
				t.Error("an era drops a committed entry")
			}
			if err := c.begin(1, 2, best.Commit, best.CommitTerm+1); err == nil {
				t.Error("an era begins after an entry that the log does not have")
			}
			for range 2 {
				if err := c.begin(1, 2, best.Commit, best.CommitTerm); err != nil {
					t.Fatal(err)
				}
				if mode != clustertest.Memory {
					c.logs[1] = c.logs[1].Crash(clustertest.Crash{})
				}
			}
			c.enter(2, 2)
			time.Sleep(5 * time.Second)
			c.enter(1, 2)
			c.until("the source leads", c.groups[1].Leads)
			c.commit(1, "d")
			c.wantCommands("a", "b", "c", "fork 2", "d")
			d := c.pledge(1)
			if err := c.begin(1, 2, best.Commit, best.CommitTerm); err != nil || fmt.Sprint(d.Committed.Voters) != "[[2 3]]" {
				t.Errorf("a late repetition: %v; %+v", err, d)
			}
			c.enter(1, 2)
			c.until("a leader", func() bool { return c.groups[1].Leads() || c.groups[2].Leads() })
			c.wantCommands("a", "b", "c", "fork 2", "d")
			if c.net.snaps != 0 {
				t.Errorf("%d snapshots", c.net.snaps)
			}
		})
	}
}

// The first source has appended its beginning, and nobody else has it. The next promotion takes the other log.
func TestEraAfterAnInterruptedOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newStandbys(t, clustertest.Async)
		first, second := c.pledge(1), c.pledge(2)
		doubtful := &pb.Entry{Index: new(second.Last + 1), Term: &second.LastTerm, Data: cluster.SealEntry(second.LastTerm, second.Time+1, []byte("in doubt"))}
		c.logs[2].Append(cluster.Write{Entries: []*pb.Entry{doubtful}}, func(bool) {})
		if err := c.begin(1, 2, first.Commit, first.CommitTerm); err != nil {
			t.Fatal(err)
		}
		first, second = c.pledge(1), c.pledge(2)
		var all tally
		if err := cluster.Replay(t.Context(), c.logs[2], &all); err != nil || !slices.Equal(all.commands, []string{"a", "b", "in doubt"}) || c.pledge(2).Compare(second) != 0 {
			t.Errorf("a replay applies %q, or changes the log: %v", all.commands, err)
		}
		if second.Keeps(second.Last, first) || !first.Keeps(first.Last, second) || second.Time != second.CommitTime+1 {
			t.Fatalf("first %+v, second %+v", first, second)
		}
		if err := c.begin(1, 1, first.Commit, first.CommitTerm); err == nil {
			t.Error("an earlier era follows a later one")
		}
		c.ids[1] = 2 // it begins empty
		c.logs[1] = clustertest.NewMemLog(clustertest.Async, 2, nil)
		if c.pledge(1).Admitted {
			t.Error("an empty replica counts as admitted")
		}
		if err := c.begin(2, 4, second.Commit, second.CommitTerm); err != nil {
			t.Fatal(err)
		}
		c.enter(1, 4)
		c.enter(2, 4)
		c.until("the source leads", c.groups[2].Leads)
		c.wantCommands("a", "b", "fork 4")
		if got := c.groups[1].Voters(); !slices.Equal(got, c.ids[1:]) {
			t.Errorf("voters %v, want %v", got, c.ids[1:])
		}
	})
}

// Both replicas are voters in their own logs, and a majority there. They must wait for the source.
func TestOnlyTheSourceWinsTheFirstElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &standbys{newTrio(t), [3]uint64{1, 2, 3}}
		c.commit(c.leader(), "a")
		c.settle(0, 1, 2)
		source := c.pledge(0)
		c.pledge(1)
		c.pledge(2)
		c.enter(1, 1)
		c.enter(2, 1)
		before := c.messages()
		time.Sleep(10 * time.Second)
		if sent := c.messages() - before; sent != 0 {
			t.Fatalf("replicas without the beginning have sent %d messages", sent)
		}
		if err := cluster.BeginEra(t.Context(), c.logs[0], cluster.Era{
			Number: 1, Index: source.Last, Term: source.LastTerm, Commands: [][]byte{[]byte("fork")},
			Voters: []cluster.Seat{{ID: 1, Replica: 1}, {ID: 2, Replica: 2}, {ID: 3, Replica: 3}},
		}); err != nil {
			t.Fatal(err)
		}
		c.enter(0, 1)
		c.until("the source leads", c.groups[0].Leads)
		c.settle(0, 1, 2)
		c.pledge(0)
		c.until("the others elect", func() bool { return c.groups[1].Leads() || c.groups[2].Leads() })
		c.wantCommands("a", "fork")
	})
}
