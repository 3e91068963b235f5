package cluster_test

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/clustertest"
)

// digests is a tally of the checksums of commands, so that large ones are cheap.
type digests struct{ tally }

func (d *digests) Apply(e cluster.Entry, out []string) ([]string, error) {
	e.Commands = slices.Clone(e.Commands)
	for i, c := range e.Commands {
		e.Commands[i] = binary.LittleEndian.AppendUint32(nil, crc32.ChecksumIEEE(c))
	}
	return d.tally.Apply(e, out)
}

// outpost is a replica in twoSites.
type outpost struct {
	*cluster.Replica
	id      uint64
	log     *clustertest.MemLog
	machine *digests
	eff     cluster.Effects
	disk    time.Duration // between two syncs
	far     time.Duration // what appends from the other site take longer
	down    bool
	tight   bool
	space   cluster.Space
	divisor int
}

type flight struct {
	m  *pb.Message
	at int64
}

// twoSites runs three voters (0 to 2) and three standbys (3 to 5) without goroutines. A round trip between the
// sites takes 40 ms.
type twoSites struct {
	t       testing.TB
	now     cluster.Now
	nodes   []*outpost
	flights []flight
	budget  uint64
	cut     bool
	drops   func(from, to int, m *pb.Message) bool

	published, crossed, snapshots int
}

const sitesStep = 5 * time.Millisecond

func newTwoSites(t testing.TB, budget uint64) *twoSites {
	s := &twoSites{t: t, now: cluster.Now{Mono: 1, Wall: 1}, budget: budget}
	for id := range uint64(3) {
		s.add(id + 1)
	}
	s.until("a leader", func() bool { return s.leader() != nil })
	for seat := range uint64(3) {
		s.leader().AdmitReader(seat+4, 1, func(id uint64, err error) {
			if err != nil {
				t.Fatal(err)
			}
			s.add(id)
		})
		s.until("a standby", func() bool { return len(s.nodes) == int(seat)+4 })
	}
	s.publish(1, 10)
	s.catchUp()
	s.run(200 * time.Millisecond)
	s.published, s.crossed = 0, 0
	return s
}

func (s *twoSites) add(id uint64) {
	s.nodes = append(s.nodes, &outpost{id: id, disk: sitesStep, log: clustertest.NewMemLog(clustertest.Sync, id, []uint64{1, 2, 3})})
	s.start(len(s.nodes) - 1)
}

func (s *twoSites) start(i int) {
	n := s.nodes[i]
	n.machine, n.eff, n.down = &digests{}, cluster.Effects{}, false
	var err error
	n.Replica, err = cluster.NewReplica(cluster.Options{
		Group: 7, ID: n.id, Rank: i, Tick: 50 * time.Millisecond, HeartbeatTicks: 2, ElectionTicks: 10, Beat: cluster.Beat, Gather: cluster.Gather,
		Space: func() cluster.Space { return n.space }, LogDivisor: n.divisor,
	}, n.log, n.machine, n.machine, s.now)
	if err != nil {
		s.t.Fatal(err)
	}
	n.SetRetention(cluster.Retention{Leader: 64 << 10, Follower: 64 << 10, Grain: 16 << 10, Unheard: 10 * time.Second})
	n.SetSite(cluster.Site{Seats: []uint64{4, 5, 6}, Log: s.budget, Tight: func() bool { return n.tight }, Size: n.size})
}

func (n *outpost) size(r cluster.Range) (bytes uint64) {
	for i := r.Lo; i < r.Hi; i++ {
		data, _ := n.log.Command(i)
		bytes += uint64(len(data))
	}
	return bytes
}

// kept returns the bytes of the log from its first index on.
func (n *outpost) kept() uint64 {
	first, _ := n.log.FirstIndex()
	last, _ := n.log.LastIndex()
	return n.size(cluster.Range{Lo: first, Hi: last + 1})
}

func (s *twoSites) stop(i int) {
	n := s.nodes[i]
	n.log, n.down = n.log.Stop(), true
	for _, other := range s.nodes {
		if !other.down {
			other.PeerDown(s.now, n.id)
		}
	}
}

func (s *twoSites) leader() *outpost {
	for _, n := range s.nodes {
		if !n.down && len(n.machine.lead) > n.machine.unlead {
			return n
		}
	}
	return nil
}

func (s *twoSites) place(id uint64) int {
	return slices.IndexFunc(s.nodes, func(n *outpost) bool { return n.id == id })
}

func (s *twoSites) step() {
	s.now.Mono += int64(sitesStep)
	s.now.Wall += int64(sitesStep)
	arrived := map[uint64]bool{}
	s.flights = slices.DeleteFunc(s.flights, func(f flight) bool {
		if to := s.nodes[s.place(f.m.GetTo())]; f.at <= s.now.Mono && !to.down {
			to.Step(s.now, f.m)
			arrived[to.id] = true
		}
		return f.at <= s.now.Mono
	})
	for i, n := range s.nodes {
		if n.down || n.Quiet() && !arrived[n.id] && (n.Deadline() == 0 || n.Deadline() > s.now.Mono) {
			continue
		}
		if s.now.Mono%int64(50*time.Millisecond) == 1 {
			n.Tick(s.now)
		}
		if s.now.Mono%int64(n.disk) == 1 {
			n.log.Flush()
		}
		s.turn(i)
	}
}

func (s *twoSites) turn(i int) {
	n := s.nodes[i]
	if err := n.Advance(s.now, &n.eff); err != nil {
		s.t.Fatal(err)
	}
	eff := n.eff
	n.eff = cluster.Effects{}
	for _, w := range eff.Writes {
		n.log.Append(w.Write, func(bool) {
			if err := n.Stored(w, &n.eff); err != nil {
				s.t.Fatal(err)
			}
		})
	}
	for _, snapshot := range eff.Snapshots {
		s.snapshots++
		_ = snapshot.Capture.Close() // it stays on its way for ever
	}
	for _, m := range eff.Messages {
		to := s.place(m.GetTo())
		crosses := i < 3 != (to < 3)
		if to < 0 || s.nodes[to].down || crosses && s.cut {
			n.Unreachable(m.GetTo())
			continue
		}
		if s.drops != nil && s.drops(i, to, m) {
			continue
		}
		at := s.now.Mono
		if crosses {
			at += int64(20 * time.Millisecond)
			if m.GetType() == pb.MsgApp || m.GetType() == cluster.MsgHollow {
				at += int64(s.nodes[to].far)
			}
			for _, e := range m.Entries {
				s.crossed += len(e.Data)
			}
		}
		s.flights = append(s.flights, flight{proto.CloneOf(m), at})
	}
}

func (s *twoSites) run(d time.Duration) {
	for range d / sitesStep {
		s.step()
	}
}

func (s *twoSites) until(what string, ok func() bool) {
	s.t.Helper()
	for n := 0; !ok(); n++ {
		if n == 6000 {
			s.t.Fatalf("%s: not after 30 s, with %d snapshots", what, s.snapshots)
		}
		s.step()
	}
}

// publish proposes a command in each step.
func (s *twoSites) publish(n, size int) {
	s.until("a leader", func() bool { return s.leader() != nil })
	for range n {
		command := make([]byte, size)
		binary.LittleEndian.PutUint64(command, uint64(s.now.Mono))
		s.leader().Propose(cluster.Proposal{Command: command})
		s.published += size
		s.step()
	}
	s.run(10 * sitesStep)
}

// has reports whether a replica has applied what the leader has.
func (s *twoSites) has(i int) bool {
	return s.leader() != nil && slices.Equal(s.nodes[i].machine.commands, s.leader().machine.commands)
}

func (s *twoSites) catchUp() {
	s.t.Helper()
	for i, n := range s.nodes {
		s.until(fmt.Sprintf("replica %d has all", i), func() bool { return n.down || s.has(i) })
	}
}

func (s *twoSites) wantOnce() {
	s.t.Helper()
	if s.snapshots > 0 || s.crossed > s.published*12/10 {
		s.t.Errorf("%d snapshots, and %d bytes of entries have crossed for %d published ones", s.snapshots, s.crossed, s.published)
	}
}

func (s *twoSites) wantKept(least, most uint64, nodes ...int) {
	s.t.Helper()
	for _, i := range nodes {
		if kept := s.nodes[i].kept(); kept < least || kept > most {
			s.t.Errorf("replica %d keeps %d bytes of log, want %d to %d", i, kept, least, most)
		}
	}
}

// littleLog is above what a replica of twoSites keeps without standbys.
const littleLog = 128 << 10

func TestEntriesCrossOnce(t *testing.T) {
	s := newTwoSites(t, 64<<20)
	s.publish(300, 1<<10)
	s.publish(30, 40<<10)
	s.catchUp()
	s.wantOnce()
	s.run(5 * time.Second)
	s.wantKept(0, littleLog, 0, 1, 2, 3, 4, 5)
}

// The log outlives a long outage, a change of leader and restarts. The standbys then catch up at different speeds,
// further apart than a leader's window. The idle group frees the log afterwards.
func TestOutageCostsNoSnapshot(t *testing.T) {
	s := newTwoSites(t, 64<<20)
	s.cut = true
	s.publish(200, 60<<10)
	s.run(20 * time.Second)
	for i := range 3 {
		s.stop(i)
		s.run(2 * time.Second)
		s.start(i)
		s.publish(20, 60<<10)
	}
	s.run(35 * time.Second)
	s.wantKept(uint64(s.published), 64<<20, 0, 1, 2)
	s.nodes[3].disk, s.nodes[4].disk, s.cut = 2*time.Second, 100*time.Millisecond, false
	s.until("the fastest has all", func() bool { return s.has(5) })
	if s.has(3) {
		t.Error("the fastest standby has waited for the slowest")
	}
	s.catchUp()
	s.wantOnce()
	s.run(8 * time.Second)
	s.wantKept(0, littleLog, 0, 1, 2, 3, 4, 5)
	if !s.leader().Quiet() {
		t.Error("the group is not quiet")
	}
}

// A network that was broken delivers what it has held. The leader gets many answers to heartbeats at once.
func TestHeldAnswersRepeatNoEntries(t *testing.T) {
	s := newTwoSites(t, 64<<20)
	s.cut = true
	s.publish(50, 60<<10)
	var held []flight
	s.cut, s.drops = false, func(from, to int, m *pb.Message) bool {
		if from >= 3 && to < 3 {
			held = append(held, flight{m: proto.CloneOf(m)})
		}
		return from >= 3 && to < 3
	}
	s.publish(400, 100)
	s.flights, s.drops = append(s.flights, held...), nil
	s.catchUp()
	s.wantOnce()
}

func TestStandbyLogIsBounded(t *testing.T) {
	const budget = 1 << 20
	s := newTwoSites(t, 64<<20)
	s.cut, s.budget = true, budget // for replica 2 from its restart on
	for range 3 {
		s.publish(50, 16<<10)
		s.run(3 * time.Second)
		s.stop(2)
		s.start(2) // it must count the log that it finds
	}
	s.publish(1, 16<<10)
	s.run(3 * time.Second)
	s.wantKept(budget, budget+littleLog, 2)

	// The standbys need snapshots once the leader has passed its limit. So the log is of no use.
	s.leader().SetSite(cluster.Site{Seats: []uint64{4, 5, 6}, Log: budget})
	s.run(5 * time.Second)
	s.wantKept(0, littleLog, 0, 1, 2)
}

func TestIdleReplicaFreesTheLogOfAnEarlierRun(t *testing.T) {
	s := newTwoSites(t, 64<<20)
	s.cut = true
	s.publish(50, 16<<10)
	s.run(3 * time.Second)
	s.stop(2)
	s.start(2)
	s.run(3 * time.Second)
	s.wantKept(uint64(s.published), 64<<20, 2)
	s.cut = false
	s.run(8 * time.Second)
	s.wantKept(0, littleLog, 0, 1, 2)
}

func TestFullDiskFreesStandbyLog(t *testing.T) {
	s := newTwoSites(t, 64<<20)
	s.cut = true
	s.publish(50, 16<<10)
	s.run(3 * time.Second)
	s.nodes[1].tight, s.nodes[2].space = true, cluster.SpaceShort
	s.run(3 * time.Second)
	s.wantKept(uint64(s.published), 64<<20, 0)
	s.wantKept(0, littleLog, 1, 2)
}

// Standby 3 is the first source. Whatever happens to it, the other two get all entries, and still share them.
func TestStandbysTakeAnotherSource(t *testing.T) {
	for name, fail := range map[string]func(*twoSites){
		"it stops":      func(s *twoSites) { s.stop(3) },
		"it is silent":  func(s *twoSites) { s.drops = func(from, to int, _ *pb.Message) bool { return from == 3 || to == 3 } },
		"it is slow":    func(s *twoSites) { s.nodes[3].far = 20 * time.Second },
		"it is cut off": func(s *twoSites) { s.drops = func(from, to int, _ *pb.Message) bool { return to == 3 && from > 3 } },
		"it gets no appends": func(s *twoSites) {
			s.drops = func(_, to int, m *pb.Message) bool { return to == 3 && m.GetType() != pb.MsgHeartbeat }
		},
		"it hands out other entries": func(s *twoSites) {
			s.drops = func(from, _ int, m *pb.Message) bool {
				if from == 3 && m.GetType() == cluster.MsgFetched && len(m.Entries) > 0 {
					m.Entries[len(m.Entries)-1].Term = new(uint64(77))
				}
				return false
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newTwoSites(t, 64<<20)
			s.publish(20, 1<<10)
			fail(s)
			s.publish(300, 1<<10)
			s.run(100 * time.Millisecond)
			if !s.has(4) || !s.has(5) {
				t.Fatal("the others still wait for it")
			}
			before := s.nodes[4].Fetched() + s.nodes[5].Fetched()
			s.publish(100, 1<<10)
			s.run(100 * time.Millisecond)
			if got := s.nodes[4].Fetched() + s.nodes[5].Fetched() - before; got < 100<<10 || !s.has(4) || !s.has(5) {
				t.Errorf("the others have fetched %d bytes", got)
			}
		})
	}
}

// Commits wait for two of the three standbys, and both fetch from the third.
func TestClosedGateOutlivesTheSource(t *testing.T) {
	s := newTwoSites(t, 64<<20)
	for _, n := range s.nodes {
		n.SetSeats(1, []uint64{1, 2, 3}, 4, 5, 6)
		n.SetGate(cluster.Gating{Revision: 1, Seats: []uint64{4, 5, 6}})
		n.SetSite(cluster.Site{Seats: []uint64{4, 5, 6}, Log: 64 << 20, Sync: true})
	}
	s.until("the gate is closed", func() bool { return s.leader().Status(s.now).Protected })
	s.publish(100, 1<<10)
	s.catchUp()
	s.wantOnce()
	s.drops = func(from, to int, _ *pb.Message) bool { return from == 3 || to == 3 }
	want := len(s.leader().machine.commands) + 200
	s.publish(200, 1<<10)
	s.run(100 * time.Millisecond)
	if got := len(s.leader().machine.commands); got != want {
		t.Errorf("the leader has applied %d of %d commands", got, want)
	}
}

func TestStandbyThatAnnouncesNothingGetsWholeAppends(t *testing.T) {
	s := newTwoSites(t, 64<<20)
	s.nodes[3].SetSite(cluster.Site{})
	s.run(300 * time.Millisecond)
	s.drops = func(_, to int, m *pb.Message) bool {
		if to == 3 && m.GetType() >= cluster.MsgHollow {
			t.Fatalf("it gets %v", m)
		}
		return false
	}
	s.publish(50, 1<<10)
	s.catchUp()
}

// Messages are lost at random, and leaders change.
func TestStandbysConvergeAfterLosses(t *testing.T) {
	for seed := range uint32(6) {
		s := newTwoSites(t, 64<<20)
		s.drops = func(from, to int, _ *pb.Message) bool {
			seed = seed*1664525 + 1013904223
			return max(from, to) >= 3 && seed>>16%20 == 0
		}
		for i := range 6 {
			s.publish(40, 2<<10)
			s.stop(i)
			s.publish(4, 9<<10) // no more than the group keeps for a voter
			s.start(i)
			s.until("a voter has returned", func() bool { return i >= 3 || s.has(i) })
		}
		s.drops = nil
		s.catchUp()
		if s.snapshots > 0 {
			t.Errorf("%d snapshots", s.snapshots)
		}
	}
}

// Only a standby gets entries from another one, and only the named source can complete an append.
func TestFetchesStayAmongStandbys(t *testing.T) {
	s := newTwoSites(t, 64<<20)
	var fetch, fetched *pb.Message
	s.drops = func(from, to int, m *pb.Message) bool {
		switch {
		case m.GetType() == cluster.MsgFetch && from == 4:
			fetch = proto.CloneOf(m)
		case m.GetType() == cluster.MsgFetched && to == 4:
			fetched = m
			return true
		case m.GetType() == cluster.MsgFetched && to < 3:
			t.Error("a voter gets entries from a standby")
		}
		return false
	}
	s.publish(1, 1<<10)
	s.until("the source answers", func() bool { return fetched != nil })
	fetch.From = &s.nodes[1].id
	s.nodes[3].Step(s.now, fetch)
	forged := proto.CloneOf(fetched)
	forged.From = &s.nodes[5].id
	s.nodes[4].Step(s.now, forged)
	if s.step(); s.nodes[4].Fetched() > 0 {
		t.Error("a standby takes entries from another than its source")
	}
	if s.nodes[4].Step(s.now, fetched); s.nodes[4].Fetched() == 0 {
		t.Error("a standby refuses the entries of its source")
	}
}

func TestServerCannotFetchInTheNameOfAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTrio(t)
		c.solo()
		c.leader()
		c.read(1)
		c.read(2)
		for _, g := range c.groups {
			g.SetSite(cluster.Site{Seats: []uint64{2, 3}})
		}
		time.Sleep(time.Second)
		<-propose(t, c.groups[0], strings.Repeat("x", 1000))
		c.settle(0, 1, 2)
		if got := c.groups[2].StandbyCounts(); got.Fetched < 1000 || got.Missed > 0 {
			t.Errorf("the second standby counts %+v", got)
		}
		source, _ := c.groups[1].Status(t.Context())
		other, _ := c.groups[2].Status(t.Context())
		span := append(binary.AppendUvarint(nil, source.Replica), 1, byte(source.Term), 0)
		for server, want := range map[uint64]int{1: 0, 3: 1} {
			before := c.net.count(cluster.MsgFetched)
			c.hosts[1].Receive(server, cluster.Envelope{Group: 7, From: other.Replica, To: source.Replica},
				&pb.Message{Type: cluster.MsgFetch.Enum(), From: &other.Replica, To: &source.Replica, Term: &source.Term, Context: span}, cluster.Arrival{})
			synctest.Wait()
			if got := c.net.count(cluster.MsgFetched) - before; got != want {
				t.Errorf("a fetch from server %d gets %d answers, want %d", server, got, want)
			}
		}
	})
}

// FuzzSpan gives a leader and a standby messages with any span. The group must continue.
func FuzzSpan(f *testing.F) {
	for kind := range byte(4) {
		f.Add(kind, uint64(5), []byte{0x81, 0x80, 1, 1, 1, 200, 1})
		f.Add(kind, uint64(1<<63), []byte{0x82, 0x80, 1, 0xff, 0xff, 0xff, 0xff, 0x0f, 1, 0})
	}
	f.Add(byte(1), uint64(0), []byte{0x81, 0x80, 1, 2, 1, 0})
	f.Add(byte(0), uint64(0), []byte{0x80})
	f.Fuzz(func(t *testing.T, kind byte, index uint64, span []byte) {
		s := newTwoSites(t, 1<<20)
		for _, to := range []*outpost{s.leader(), s.nodes[3], s.nodes[4]} {
			to.Step(s.now, &pb.Message{
				Type: (cluster.MsgHollow + pb.MessageType(kind%4)).Enum(), From: &s.nodes[5].id, To: &to.id,
				Term: new(to.Status(s.now).Term), Index: &index, Context: span,
			})
		}
		s.publish(3, 1<<10)
		s.catchUp()
	})
}
