package cluster_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/testtier"
)

// majority returns the least majority of some seats.
func majority(seats []uint64) []uint64 { return seats[:len(seats)/2+1] }

// Without a majority of the standbys, no replica applies or reads anything new. The leader stays, and its log does not grow.
func TestGateHolds(t *testing.T) {
	eachSize(t, func(t *testing.T, n uint64) {
		s := wholeGateNet(t, n, true)
		if s.stop(s.west[n/2+1:]...); !s.confirms() || !s.reads(s.leader().seat) || !s.reads(s.east[n-1]) || !s.reads(s.west[0]) {
			t.Fatal("a majority of the standbys is not enough")
		}
		s.stop(s.west[0])
		early := s.propose("early") // the leader has not noticed yet
		if s.reads(s.leader().seat) || s.reads(s.east[n-1]) {
			t.Error("a read is confirmed")
		}
		s.pass(time.Second)
		before := s.status()
		late := s.propose("late")
		s.leader().Transfer(s.leader().seat%n + 1)
		s.leader().AdmitReader(2*n+1, s.revision, func(_ uint64, err error) {
			if !errors.Is(err, cluster.ErrHeld) {
				t.Errorf("the admission of a read replica ends with %v", err)
			}
		})
		s.pass(10 * time.Second)
		if st := s.status(); *early || *late || !st.Held || st.Quorum || st.Term != before.Term || st.Last != before.Last {
			t.Fatalf("confirmed: %v, %v; the status was %+v, and is %+v", *early, *late, before, st)
		}
		for _, p := range s.running() {
			if slices.Contains(p.machine.commands, "early") {
				t.Errorf("seat %d has applied what the gate holds", p.seat)
			}
		}
		s.start(s.west[0])
		s.until("both confirmations", func() bool { return *early && *late })
		if st := s.status(); st.Held || !st.Quorum || !st.Protected {
			t.Errorf("%+v", st)
		}
	})
}

func TestPlantedBugNoGate(t *testing.T) {
	s := wholeGateNet(t, 1, true)
	s.change(func() { s.haste.NoGate = true })
	if s.stop(2); !s.confirms() || s.status().Gate.Open() {
		t.Error("the leader obeys its gate, or has none")
	}
}

// Standbys that answer heartbeats and store nothing hold the gate, too. After a release it stays open until they store.
func TestGateHoldsForStalledDisks(t *testing.T) {
	s := wholeGateNet(t, 1, true)
	s.at[2].stalls = true
	if s.confirms() || !s.status().Held {
		t.Fatalf("%+v", s.status())
	}
	s.release()
	if s.pass(3 * time.Second); !s.confirms() || !s.status().Gate.Open() {
		t.Fatalf("%+v", s.status())
	}
	s.at[2].stalls = false
	s.settle()
}

// A release opens the gate once, also for a leader that could not commit its first entry.
func TestRelease(t *testing.T) {
	eachSize(t, func(t *testing.T, n uint64) {
		s := wholeGateNet(t, n, true)
		restart := func() {
			s.stop(s.east...)
			s.start(s.east...)
			s.pass(4 * time.Second)
			if s.leader() != nil || !slices.ContainsFunc(s.running(), func(p *post) bool { return p.Status(s.now).Held }) {
				t.Fatal("a restart has opened the gate, or nobody says that it holds")
			}
		}
		for _, checkpointed := range []time.Duration{0, 3 * time.Second} {
			s.pass(checkpointed)
			s.stop(majority(s.west)...)
			restart()
			s.release()
			s.until("a leader", func() bool { return s.leader() != nil })
			if !s.confirms() || !s.reads(1) || s.status().Protected {
				t.Fatalf("after the release: %+v", s.status())
			}
			s.start(majority(s.west)...)
			s.settle()
		}
		s.stop(majority(s.west)...)
		restart()
	})
}

// A site that crashes just after a release must not look as if the gate had held all that it has confirmed.
func TestReleaseConfirmsNothingBeforeTheLogsShowIt(t *testing.T) {
	eachSize(t, func(t *testing.T, n uint64) {
		s := wholeGateNet(t, n, true)
		stall := func(on bool) {
			for _, seat := range s.east {
				s.at[seat].stalls = on
			}
		}
		s.stop(s.west...)
		held := s.propose("held")
		s.pass(100 * time.Millisecond)
		stall(true)
		s.release()
		if s.pass(100 * time.Millisecond); *held {
			t.Fatal("the entry is confirmed, and no disk has the release")
		}
		stall(false)
		s.until("the confirmation", func() bool { return *held })
	})
}

// A majority of the standbys has lost its disks. After a release, the leader admits new ones, and closes the gate again.
func TestLostStandbys(t *testing.T) {
	eachSize(t, func(t *testing.T, n uint64) {
		s := wholeGateNet(t, n, true)
		s.stop(majority(s.west)...)
		if s.confirms() {
			t.Fatal("the gate is open")
		}
		s.release()
		s.pass(6 * time.Second) // the leader gives up the log
		s.admit(majority(s.west)...)
		s.settle()
		if s.stop(majority(s.west)...); s.confirms() {
			t.Error("the gate is open")
		}
	})
}

// A standby that needs a snapshot gets it while the gate waits for it. The snapshot has the gate.
func TestSnapshotThroughTheGate(t *testing.T) {
	s := wholeGateNet(t, 3, true)
	s.stop(4)
	s.confirms()
	s.pass(7 * time.Second)
	s.confirms()
	s.pass(2 * time.Second)
	s.stop(5)
	confirmed, snapshots := s.propose("x"), s.snapshots
	s.pass(2 * time.Second)
	s.start(4)
	s.until("the confirmation", func() bool { return *confirmed })
	if got := s.describe(4).Newest.Gate; s.snapshots == snapshots || fmt.Sprint(got) != "[[4 5 6]]" {
		t.Errorf("%d snapshots; the standby's gate is %v", s.snapshots-snapshots, got)
	}
}

// A standby never gets an entry that another leader could replace.
func TestStandbysGetOnlyChosenEntries(t *testing.T) {
	s := wholeGateNet(t, 3, true)
	l := s.leader()
	for _, seat := range s.east {
		s.at[seat].stalls = seat != l.seat
	}
	last := s.describe(4).Last
	confirmed := s.propose("x")
	s.pass(500 * time.Millisecond)
	s.release() // the standbys do not know that, so it changes nothing
	s.pass(300 * time.Millisecond)
	if got := s.describe(4).Last; got != last {
		t.Errorf("a standby has entry %d, which only the leader has stored", got)
	}
	s.at[l.seat%3+1].stalls = false
	s.until("the confirmation", func() bool { return *confirmed })
}

// Raft sends a voter only so much beyond the gate. The standbys must get that part, or both would wait for ever.
func TestGateAfterMoreThanAWindow(t *testing.T) {
	s := wholeGateNet(t, 3, true)
	l := s.leader()
	s.loses = func(m *pb.Message) bool { return m.GetType() == pb.MsgApp && cluster.AssignedByGroup(m.GetTo()) }
	var confirmed *bool
	for range 600 {
		confirmed = s.propose("x")
		s.now.Mono += int64(cluster.Gather)
		s.turn(l)
	}
	s.pass(300 * time.Millisecond)
	s.loses = nil
	s.until("the confirmation", func() bool { return *confirmed })
}

// A new leader brings a follower up to date that is far behind, although the gate has passed nothing in its term.
func TestNewLeaderWithAFollowerFarBehind(t *testing.T) {
	s := wholeGateNet(t, 3, true)
	l := s.leader().seat
	s.stop(l%3+1, (l+1)%3+1)
	s.stop(s.west...)
	for range 12 { // more than Raft sends without an answer
		s.propose(strings.Repeat("x", 1<<20))
	}
	s.pass(100 * time.Millisecond)
	s.stop(l)
	s.start(l)
	s.start(l%3+1, 4, 5, 6)
	s.until("a leader", func() bool { return s.leader() != nil })
}

// gates returns the gates and voters that a leader applies until the group has settled.
func (s *gateNet) gates() string {
	var seen []string
	s.until("the change", func() bool {
		l := s.leader()
		if l == nil {
			return false
		}
		st := s.status()
		if text := fmt.Sprint(st.Gate.Sets, s.describe(l.seat).Committed.Voters); len(seen) == 0 || seen[len(seen)-1] != text {
			seen = append(seen, text)
		}
		return l.Fits() && (st.Protected || !s.sync && st.Gate.Open())
	})
	return strings.Join(seen, "; ")
}

func TestStepsOfTheGate(t *testing.T) {
	s := wholeGateNet(t, 1, false)
	for _, c := range []struct {
		what   string
		change func()
		want   string
	}{
		{"to sync", func() { s.change(func() { s.sync = true }) }, "[] [[1]]; [[] [2]] [[1]]; [[2]] [[1]]"},
		{"a switch", s.switchSites, "[[2]] [[1]]; [[2] [1]] [[1]]; [[2] [1]] [[2] [1]]; [[2] [1]] [[2]]; [[1]] [[2]]"},
		{"another standby", func() {
			s.change(func() { s.standbys = []uint64{3} })
			s.admit(3)
		}, "[[1]] [[2]]; [[1] [3]] [[2]]; [[3]] [[2]]"},
		{"a release", s.release, "[[3]] [[2]]; [] [[2]]; [[] [3]] [[2]]; [[3]] [[2]]"},
		{"to async", func() { s.change(func() { s.sync = false }) }, "[[3]] [[2]]; [[]] [[2]]"}, // the second step needs no standby, so it takes no time
	} {
		c.change()
		if got := s.gates(); got != c.want {
			t.Fatalf("%s: gates and voters\n%s, want\n%s", c.what, got, c.want)
		}
	}
}

// The operator switches back at any moment. No commit may then do without one of the sites.
func TestEarlySwitchBack(t *testing.T) {
	for after := time.Duration(0); after < 300*time.Millisecond; after += 15 * time.Millisecond {
		s := wholeGateNet(t, 1, true)
		s.switchSites()
		s.pass(after)
		s.switchSites()
		for range 200 {
			s.step()
			for seat := range uint64(2) {
				if q := s.describe(seat + 1).Newest; len(q.Voters) == 1 && fmt.Sprint(q.Voters) == fmt.Sprint(q.Gate) {
					t.Fatalf("back after %v: one site is both the voter and the gate: %+v", after, q)
				}
			}
		}
		s.settle()
	}
}

// Only a release opens a gate without its standbys. A definition does not.
func TestGateStaysWithoutItsStandbys(t *testing.T) {
	for name, change := range map[string]func(*gateNet){
		"async":           func(s *gateNet) { s.sync = false },
		"no standby site": func(s *gateNet) { s.sync, s.standbys = false, nil },
		"a switch":        func(s *gateNet) { s.voters, s.standbys = s.standbys, s.voters },
	} {
		s := wholeGateNet(t, 1, true)
		s.stop(2)
		s.change(func() { change(s) })
		for range 2 {
			if s.confirms() {
				t.Errorf("%s: the gate is open", name)
			}
		}
		s.start(2)
		if s.settle(); !s.confirms() {
			t.Errorf("%s: nothing is confirmed with the standby", name)
		}
	}
}

// A new leader obeys a gate that it has not applied, and one that its view does not know.
func TestLeaderObeysTheNewestGate(t *testing.T) {
	s := wholeGateNet(t, 1, false)
	s.stop(2)
	s.change(func() { s.sync = true })
	s.step()
	s.revision, s.sync = 1, false
	s.stop(1)
	s.start(1)
	if s.pass(3 * time.Second); s.leader() != nil {
		t.Fatalf("it has committed without the standby: %+v", s.status())
	}
	s.start(2)
	if s.pass(3 * time.Second); s.status().Gate.Open() {
		t.Error("a leader with an old view has opened the gate")
	}
}

func TestGateStaysOpenUntilBegun(t *testing.T) {
	s := wholeGateNet(t, 1, false)
	s.change(func() { s.sync, s.beginning = true, true })
	if s.pass(2 * time.Second); len(s.describe(1).Newest.Gate) > 0 {
		t.Fatal("the gate closes")
	}
	s.change(func() { s.beginning = false })
	s.settle()
}

// A group with a closed gate goes quiet, and notices all the same that its standbys are gone.
func TestQuietGate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTrioWith(t, 2, cluster.Beat)
		var mute atomic.Uint64
		defer c.live(&mute)()
		c.solo()
		c.leader()
		c.read(1)
		g := c.groups[0]
		g.SetGate(cluster.Gating{Revision: 3, Seats: []uint64{2}})
		time.Sleep(20 * time.Second)
		before := c.messages()
		time.Sleep(20 * time.Second)
		if st, err := g.Status(t.Context()); err != nil || !st.Protected || st.Held || c.messages() != before {
			t.Fatalf("%d messages without traffic; %+v, %v", c.messages()-before, st, err)
		}
		if !c.confirms(0, time.Second) || !c.confirms(1, time.Second) {
			t.Error("a quiet group confirms no read")
		}
		time.Sleep(20 * time.Second)
		mute.Store(2)
		c.net.isolate(2, true)
		if c.confirms(0, 100*time.Millisecond) {
			t.Error("a read is confirmed without the standby")
		}
		c.until("the gate holds", g.Held)
		answer := propose(t, g, "x")
		g.SetGate(cluster.Gating{Revision: 3, Seats: []uint64{2}, Releases: 1})
		if a := <-answer; a.err != nil {
			t.Error(a.err)
		}
	})
}

// Servers stop and start, messages get lost, and the sites switch. Without a release, majorities of both sites have
// each command when it is confirmed. With and without one, the group recovers and loses nothing.
func TestGateUnderRandomFaults(t *testing.T) {
	for seed := range uint64(testtier.Size(8, 200)) {
		random := rand.New(rand.NewPCG(seed, 0))
		n, releases := 1+seed%2*2, seed%4 >= 2
		s := wholeGateNet(t, n, true)
		s.loses = func(*pb.Message) bool { return random.IntN(50) == 0 }
		var confirmed []string
		for range 40 {
			switch seat := 1 + random.Uint64N(2*n); {
			case s.at[seat].Replica == nil:
				s.start(seat)
			case random.IntN(4) == 0:
				s.stop(seat)
			case random.IntN(3) == 0:
				s.switchSites()
			case random.IntN(3) == 0 && releases:
				s.release()
			}
			for range random.IntN(40) {
				if l, command := s.leader(), fmt.Sprint(s.now.Mono); l != nil {
					l.Propose(cluster.Proposal{Command: []byte(command), Done: cluster.Then(func(_ string, err error) {
						if err != nil {
							return
						}
						confirmed = append(confirmed, command)
						if index := l.machine.applied; !releases && (!s.majorityHas(s.east, index, command) || !s.majorityHas(s.west, index, command)) {
							t.Fatalf("seed %d: entry %d is confirmed without a majority of each site", seed, index)
						}
					})})
				}
				s.pass(20 * time.Millisecond)
			}
		}
		s.loses = nil
		for _, p := range s.at[1:] {
			if p.Replica == nil {
				s.start(p.seat)
			}
		}
		s.settle()
		have := s.leader().machine.commands
		if i := slices.IndexFunc(confirmed, func(c string) bool { return !slices.Contains(have, c) }); i >= 0 || !s.confirms() {
			t.Fatalf("seed %d: the group confirms nothing, or has lost its confirmed command %d", seed, i)
		}
	}
}

// majorityHas reports whether the logs of a majority of some seats have a command at an index.
func (s *gateNet) majorityHas(seats []uint64, index uint64, command string) bool {
	n := 0
	for _, seat := range seats {
		if data, err := s.at[seat].log.Command(index); err == nil && strings.Contains(string(data), command) {
			n++
		}
	}
	return 2*n > len(seats)
}
