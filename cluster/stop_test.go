package cluster_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/clustertest"
)

// A command that is larger than half of the limit must be let in when there is room,
// whatever was waiting before it.
func TestABigProposalGetsRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTrio(t)
		at := c.leader()
		release := make(chan struct{})
		c.groups[at].Go(func(cluster.Now) { <-release }) // nothing moves
		synctest.Wait()
		small := propose(t, c.groups[at], strings.Repeat("s", 1<<20))
		type outcome struct {
			name string
			err  error
		}
		accepted := make(chan outcome, 3)
		done := make(chan answer, 3)
		for i, size := range []int{20 << 20, 12 << 20, 8 << 20} {
			go func() {
				err := c.groups[at].Propose(t.Context(), cluster.Proposal{
					Command: []byte(strings.Repeat("b", size)), Done: cluster.Then(func(r string, err error) { done <- answer{r[:min(len(r), 1)], err} }),
				})
				accepted <- outcome{[]string{"20", "12", "8"}[i], err}
			}()
			synctest.Wait() // in this order
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if err := c.groups[at].Propose(ctx, cluster.Proposal{Command: make([]byte, 1<<20)}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a small proposal overtook those that wait: %v", err)
		}
		close(release)
		if a := <-small; a.err != nil {
			t.Fatal(a.err)
		}
		for range 3 {
			select {
			case o := <-accepted:
				if o.err != nil {
					t.Errorf("the proposal of %s MiB: %v", o.name, o.err)
				}
			case <-time.After(time.Minute):
				t.Fatal("a proposal waits although there is room")
			}
			if a := <-done; a.err != nil {
				t.Error(a.err)
			}
		}
		var sizes []int
		for _, m := range c.machines[at].commands {
			sizes = append(sizes, len(m)>>20)
		}
		if len(sizes) != 4 || sizes[1] != 20 || sizes[2] != 12 || sizes[3] != 8 {
			t.Errorf("applied in the order %v MiB", sizes)
		}
	})
}

// poison makes a replica's Raft panic. It sends a heartbeat in the name of that replica.
func (c *trio) poison(i int) {
	term, from, to := uint64(99), uint64(i+1), uint64(i+1)
	c.hosts[i].Receive(from, cluster.Envelope{Group: 7, From: from, To: to}, &pb.Message{
		Type: pb.MsgHeartbeat.Enum(), From: &from, To: &to, Term: &term,
	}, cluster.Arrival{Lone: i%2 == 0})
}

func TestWhatWaitsIsAnsweredWhenAReplicaFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTrio(t)
		at := c.leader()
		release := make(chan struct{})
		c.groups[at].Go(func(cluster.Now) { <-release })
		synctest.Wait()
		c.poison(at) // is taken together with the proposal
		waits := propose(t, c.groups[at], "waits")
		close(release)
		select {
		case a := <-waits:
			if a.err == nil {
				t.Error("a replica that failed confirmed a proposal")
			}
		case <-time.After(time.Minute):
			t.Fatal("nobody answers a proposal that the failed replica had taken")
		}
		if err := <-c.fails; !strings.Contains(err.Error(), "self-addressed") {
			t.Errorf("it failed by %v", err)
		}
	})
}

// breaks is a log whose Append panics.
type breaks struct {
	cluster.Log
	on *bool
}

func (b breaks) Append(w cluster.Write, done func(here bool)) (waits bool) {
	if *b.on {
		panic("planted in the log")
	}
	return b.Log.Append(w, done)
}

func TestAPanicOfTheLogEndsTheReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTrio(t)
		at := c.leader()
		other := (at + 1) % 3
		if err := c.groups[other].Close(); err != nil {
			t.Fatal(err)
		}
		broken := false
		c.startOn(other, breaks{c.logs[other].Stop(), &broken})
		c.settle(0, 1, 2)
		if err := c.groups[other].Do(t.Context(), func(cluster.Now) { broken = true }); err != nil {
			t.Fatal(err)
		}
		if a := <-propose(t, c.groups[at], "x"); a.err != nil {
			t.Fatal(a.err)
		}
		select {
		case <-c.groups[other].Done():
		case <-time.After(time.Minute):
			t.Fatal("the replica neither runs nor ends")
		}
	})
}

func TestAPanicInUnleadEndsOneReplicaOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTrio(t)
		at := c.leader()
		if err := c.groups[at].Do(t.Context(), func(cluster.Now) { c.machines[at].panicAt, c.machines[at].panicUnlead = "boom", true }); err != nil {
			t.Fatal(err)
		}
		if a := <-propose(t, c.groups[at], "boom"); !errors.Is(a.err, cluster.ErrUnknownOutcome) {
			t.Errorf("answered %v", a)
		}
		<-c.fails
		<-c.groups[at].Done()
		if now := c.leader(); now == at {
			t.Error("the failed replica leads")
		}
	})
}

// If Raft cannot use a log, StartGroup returns an error, and the process continues.
func TestALogThatRaftRefusesIsAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := cluster.OpenHost(cluster.HostOptions{Server: 1, Logger: slog.New(slog.DiscardHandler)})
		defer func() {
			if err := h.Close(); err != nil {
				t.Error(err)
			}
		}()
		m := &tally{}
		_, err := cluster.StartGroup(h, cluster.GroupConfig{
			Options: cluster.Options{Group: 7, ID: 1, Tick: 50 * time.Millisecond, HeartbeatTicks: 2, ElectionTicks: 10}, Name: "test",
		}, noConfig{}, m, m)
		if err == nil {
			t.Fatal("started")
		}
	})
}

// noConfig is a log that ends before its commit index.
type noConfig struct{ cluster.Log }

func (noConfig) InitialState() (*pb.HardState, *pb.ConfState, error) {
	return &pb.HardState{Term: new(uint64(1)), Vote: new(uint64(1)), Commit: new(uint64(5))}, &pb.ConfState{Voters: []uint64{1}}, nil
}
func (noConfig) Pages(func(key, value []byte) error) (uint64, error) { return 0, nil }
func (noConfig) FirstIndex() (uint64, error)                         { return 8, nil }
func (noConfig) LastIndex() (uint64, error)                          { return 9, nil }
func (noConfig) Term(uint64) (uint64, error)                         { return 1, nil }

// A group does not keep input for a replica that has stopped, even if other code still
// refers to the group.
func TestAStoppedGroupKeepsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTrio(t)
		at := c.leader()
		if err := c.groups[at].Close(); err != nil {
			t.Fatal(err)
		}
		c.groups[at].Go(func(cluster.Now) {})
		if n := c.groups[at].Waiting(); n != 0 {
			t.Errorf("%d calls wait for a loop that has ended", n)
		}
		if err := c.hosts[at].ReceiveSnapshot(2, cluster.Envelope{Group: 7, From: 2, To: uint64(at + 1)}, &pb.Message{}, io.LimitReader(nil, 0)); err == nil {
			t.Error("a stopped replica takes a snapshot")
		}
	})
}

func TestHandOverAtAnyTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTrioWith(t, 3, 0) // no heartbeat when the quorum is checked
		for i := range 25 {
			at := c.leader()
			time.Sleep(600*time.Millisecond + time.Duration(i)*20*time.Millisecond)
			synctest.Wait()
			to := (at + 1) % 3
			if err := c.groups[at].HandOver(t.Context(), map[uint64]int{uint64(to + 1): 5}); err != nil {
				t.Fatal(err)
			}
			if c.groups[at].Leads() {
				t.Fatalf("round %d: leadership was not handed over", i)
			}
		}
	})
}

// A replica says how much of a snapshot has arrived, until it is taken over or refused.
func TestArrived(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTrio(t)
		at := (c.leader() + 1) % 3
		body, sender := io.Pipe()
		done := make(chan error, 1)
		go func() {
			done <- c.hosts[at].ReceiveSnapshot(9, cluster.Envelope{Group: 7, From: 9, To: uint64(at + 1)}, &pb.Message{Snapshot: &pb.Snapshot{Metadata: &pb.SnapshotMetadata{Index: new(uint64(99)), Term: new(uint64(1)), ConfState: &pb.ConfState{}}}}, body)
		}()
		if _, err := sender.Write([]byte{1, 2, 3}); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if n := c.groups[at].Arrived(); n != 3 {
			t.Errorf("%d bytes have arrived, want 3", n)
		}
		_ = sender.CloseWithError(errors.New("cut")) // always nil
		if err := <-done; err == nil || c.groups[at].Arrived() != 0 {
			t.Errorf("a snapshot that was cut: %v, and %d bytes", err, c.groups[at].Arrived())
		}
	})
}

// Raft ignores a transfer to a replica without a vote. So a leader does not wait for one.
func TestHandOverToALearner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTrio(t)
		at := c.leader()
		lost := (at + 1) % 3
		if err := c.groups[lost].Close(); err != nil {
			t.Fatal(err)
		}
		id, err := c.groups[at].Readmit(t.Context(), uint64(lost+1))
		if err != nil {
			t.Fatal(err)
		}
		c.net.mu.Lock()
		c.net.empty = id // so it never gets its vote
		c.net.mu.Unlock()
		c.startAs(lost, id, clustertest.NewMemLog(clustertest.Async, id, []uint64{1, 2, 3}))
		for ready := false; !ready; {
			time.Sleep(100 * time.Millisecond)
			s, err := c.groups[at].Status(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			ready = s.Heard[id] && !s.Heard[uint64(lost+1)]
		}
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if err := c.groups[at].HandOver(ctx, map[uint64]int{uint64(lost + 1): 5}); err != nil || !c.groups[at].Leads() {
			t.Errorf("handed over to a learner: %v", err)
		}
	})
}

func TestTwoHandOversAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTrio(t)
		at := c.leader()
		done := make(chan error, 2)
		for range 2 {
			go func() {
				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
				defer cancel()
				done <- c.groups[at].HandOver(ctx, map[uint64]int{uint64((at+1)%3 + 1): 1})
			}()
		}
		for range 2 {
			if err := <-done; err != nil {
				t.Error(err)
			}
		}
	})
}

// A new leader does not know yet which entries the others have. It must not discard
// entries that a briefly absent replica needs.
func TestANewLeaderKeepsTheLogForThoseWhoAreAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTrio(t)
		for i := range c.groups {
			if err := c.groups[i].Retain(t.Context(), cluster.Retention{Leader: 8 << 10, Follower: 8 << 10, Grain: 256, Unheard: 30 * time.Second}); err != nil {
				t.Fatal(err)
			}
		}
		at := c.leader()
		send := func(n int) {
			for range n {
				if a := <-propose(t, c.groups[at], strings.Repeat("x", 200)); a.err != nil {
					t.Fatal(a.err)
				}
				time.Sleep(100 * time.Millisecond)
			}
		}
		send(200) // far more than is kept
		c.settle(0, 1, 2)
		away, next := (at+1)%3, (at+2)%3
		c.net.isolate(uint64(away+1), true)
		send(5)
		if err := c.groups[at].HandOver(t.Context(), map[uint64]int{uint64(next + 1): 5}); err != nil {
			t.Fatal(err)
		}
		at = c.leader()
		send(10) // for a second: checkpoints are made
		c.net.isolate(uint64(away+1), false)
		c.settle(0, 1, 2)
		if c.net.snaps != 0 {
			t.Errorf("%d snapshots were sent to a replica that lacked 15 entries", c.net.snaps)
		}
		if first := c.first(at); first < 100 {
			t.Errorf("the log begins at %d: nothing is let go", first)
		}
	})
}
