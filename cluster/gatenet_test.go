package cluster_test

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/clustertest"
)

// gateNet runs the replicas of one group on a simulated clock, without shells. The sites are a round
// trip of 40 ms apart. East votes first.
type gateNet struct {
	t          *testing.T
	east, west []uint64 // seats
	at         []*post  // by seat, from 1
	now        cluster.Now
	flying     []travel
	loses      func(m *pb.Message) bool // nil: nothing is lost
	snapshots  int

	revision         uint64
	voters, standbys []uint64
	sync, beginning  bool
	releases         uint64
	haste            cluster.Haste
	wary             time.Duration // of the replicas that start from now on
}

// post is a seat's server.
type post struct {
	*cluster.Replica // nil while it is down
	seat, id         uint64
	log              *clustertest.MemLog
	machine          *tally
	stalls           bool // its disk
	restored         bool // so a proof may stop it
	written          []cluster.Write
	proof            *cluster.PastError
	eff              cluster.Effects
}

type travel struct {
	due      int64
	m        *pb.Message
	snapshot *cluster.SnapshotSend
}

const siteTick = 50 * time.Millisecond // the election timeout has 20

// newGateNet returns a group with n replicas in each site. Only those in the east run.
func newGateNet(t *testing.T, n uint64, sync bool) *gateNet {
	s := &gateNet{t: t, now: cluster.Now{Mono: 1, Wall: 1}, at: make([]*post, 2*n+1), revision: 1, sync: sync}
	for seat := uint64(1); seat <= n; seat++ {
		s.east, s.west = append(s.east, seat), append(s.west, n+seat)
	}
	s.voters, s.standbys = s.east, s.west
	for _, seat := range s.east {
		s.at[seat] = s.emptyPost(seat, seat)
		s.start(seat)
	}
	s.until("a leader", func() bool { return s.leader() != nil })
	return s
}

// wholeGateNet also admits the standbys, and waits for the gate.
func wholeGateNet(t *testing.T, n uint64, sync bool) *gateNet {
	s := newGateNet(t, n, sync)
	s.admit(s.west...)
	s.settle()
	return s
}

// admit gives seats of standbys new replicas.
func (s *gateNet) admit(seats ...uint64) {
	s.t.Helper()
	for _, seat := range seats {
		var id uint64
		s.leader().AdmitReader(seat, s.revision, func(replica uint64, err error) {
			if id = replica; err != nil {
				s.t.Fatalf("seat %d gets no replica: %v", seat, err)
			}
		})
		s.until("an admission", func() bool { return id != 0 })
		for int(seat) >= len(s.at) {
			s.at = append(s.at, nil)
		}
		s.at[seat] = s.emptyPost(seat, id)
		s.start(seat)
	}
}

func (s *gateNet) emptyPost(seat, id uint64) *post {
	return &post{seat: seat, id: id, log: clustertest.NewMemLog(clustertest.Async, id, s.east)}
}

func (s *gateNet) start(seats ...uint64) {
	for _, seat := range seats {
		p := s.at[seat]
		p.machine, p.eff = &tally{}, cluster.Effects{}
		var err error
		p.Replica, err = cluster.NewReplica(cluster.Options{
			Group: 7, ID: p.id, Rank: int(seat-1) % len(s.east), Tick: siteTick, HeartbeatTicks: 2, ElectionTicks: 20, Gather: cluster.Gather, Seed: seat,
			Wary: s.wary,
		}, p.log, p.machine, p.machine, s.now)
		if err != nil {
			s.t.Fatal(err)
		}
		p.SetRetention(cluster.Retention{Leader: 1 << 20, Follower: 1 << 20, Grain: 1, Unheard: 5 * time.Second})
		s.tell(p)
	}
}

func (s *gateNet) stop(seats ...uint64) {
	for _, seat := range seats {
		s.at[seat].Stop()
		s.at[seat].Replica = nil
	}
}

func (s *gateNet) running() []*post {
	return slices.DeleteFunc(slices.Clone(s.at), func(p *post) bool { return p == nil || p.Replica == nil })
}

// tell gives a replica the view of the realm.
func (s *gateNet) tell(p *post) {
	want := cluster.Gating{Revision: s.revision, Releases: s.releases, Beginning: s.beginning}
	if s.sync {
		want.Seats = s.standbys
	}
	p.SetHaste(s.haste)
	p.SetGate(want)
	p.SetSeats(s.revision, s.voters, s.standbys...)
}

// change changes the view of the realm.
func (s *gateNet) change(f func()) {
	s.revision++
	f()
	for _, p := range s.running() {
		s.tell(p)
	}
}

func (s *gateNet) release()     { s.change(func() { s.releases++ }) }
func (s *gateNet) switchSites() { s.change(func() { s.voters, s.standbys = s.standbys, s.voters }) }

func (s *gateNet) leader() *post {
	for _, p := range s.running() {
		if len(p.machine.lead) > p.machine.unlead {
			return p
		}
	}
	return nil
}

func (s *gateNet) status() cluster.Status { return s.leader().Status(s.now) }

// settle waits until the group has the seats and the gate that it shall have.
func (s *gateNet) settle() {
	s.t.Helper()
	s.until("the seats and the gate", func() bool {
		l := s.leader()
		return l != nil && l.Fits() && (s.sync && s.status().Protected || !s.sync && s.status().Gate.Open())
	})
	s.pass(200 * time.Millisecond)
}

func (s *gateNet) until(what string, ok func() bool) {
	s.t.Helper()
	for end := s.now.Mono + int64(30*time.Second); !ok(); s.step() {
		if s.now.Mono > end {
			for _, p := range s.running() {
				s.t.Logf("seat %d: %+v", p.seat, p.Status(s.now))
			}
			s.t.Fatalf("%s: not after 30 s", what)
		}
	}
}

func (s *gateNet) pass(d time.Duration) {
	for end := s.now.Mono + int64(d); s.now.Mono < end; {
		s.step()
	}
}

// step lets 5 ms pass.
func (s *gateNet) step() {
	s.now.Mono += int64(5 * time.Millisecond)
	s.now.Wall = s.now.Mono
	slices.SortStableFunc(s.flying, func(a, b travel) int { return cmp.Compare(a.due, b.due) })
	for len(s.flying) > 0 && s.flying[0].due <= s.now.Mono {
		s.deliver(s.flying[0])
		s.flying = s.flying[1:]
	}
	for _, p := range s.running() {
		if s.now.Mono%int64(siteTick) == 1 {
			p.Tick(s.now)
		}
		s.turn(p)
	}
}

func (s *gateNet) replica(id uint64) *post {
	for _, p := range s.at {
		if p != nil && p.id == id {
			return p
		}
	}
	return nil
}

func (s *gateNet) deliver(f travel) {
	to := s.replica(f.m.GetTo())
	arrives := to != nil && to.Replica != nil && (s.loses == nil || !s.loses(f.m))
	if f.snapshot == nil {
		if arrives {
			to.Step(s.now, f.m)
		}
		return
	}
	err := errors.New("lost")
	if arrives {
		var in cluster.Receiver
		if in, err = to.log.Receive(f.m.GetSnapshot().GetMetadata()); err == nil {
			err = f.snapshot.Capture.Pages(in.Page)
		}
		if err != nil {
			s.t.Fatal(err)
		}
		to.StepSnapshot(s.now, f.m, in)
		s.snapshots++
	}
	if from := s.replica(f.m.GetFrom()); from.Replica != nil {
		from.SnapshotSent(f.m.GetTo(), errors.Join(err, f.snapshot.Capture.Close()))
	}
}

func (s *gateNet) turn(p *post) {
	for {
		if err := p.Advance(s.now, &p.eff); p.restored && errors.As(err, &p.proof) {
			s.stop(p.seat)
			return
		} else if err != nil {
			s.t.Fatal(err)
		}
		for _, m := range p.eff.Messages {
			s.fly(p, m, nil)
		}
		for _, snapshot := range p.eff.Snapshots {
			s.fly(p, snapshot.Message, &snapshot)
		}
		if p.eff.Messages, p.eff.Snapshots = nil, nil; p.stalls || len(p.eff.Writes) == 0 {
			return
		}
		writes := p.eff.Writes
		p.eff.Writes = nil
		for _, w := range writes {
			p.log.Append(w.Write, func(bool) {})
			p.written = append(p.written, w.Write)
			if err := p.Stored(w, &p.eff); err != nil {
				s.t.Fatal(err)
			}
		}
	}
}

func (s *gateNet) fly(from *post, m *pb.Message, snapshot *cluster.SnapshotSend) {
	due := s.now.Mono
	if to := s.replica(m.GetTo()); to != nil && slices.Contains(s.east, to.seat) != slices.Contains(s.east, from.seat) {
		due += int64(20 * time.Millisecond)
	}
	s.flying = append(s.flying, travel{due, proto.CloneOf(m), snapshot})
}

// propose gives the leader a command. The result says whether it is confirmed.
func (s *gateNet) propose(command string) *bool {
	confirmed := new(bool)
	if l := s.leader(); l != nil {
		l.Propose(cluster.Proposal{Command: []byte(command), Done: cluster.Then(func(_ string, err error) { *confirmed = err == nil })})
	}
	return confirmed
}

// confirms reports whether the group confirms a command within three election timeouts.
func (s *gateNet) confirms() bool {
	confirmed := s.propose(fmt.Sprint("at ", s.now.Mono))
	for end := s.now.Mono + int64(3*time.Second); !*confirmed && s.now.Mono < end; {
		s.step()
	}
	return *confirmed
}

// reads reports whether a replica gets a confirmed read within half a second.
func (s *gateNet) reads(seat uint64) (ok bool) {
	number := uint64(s.now.Mono)
	s.at[seat].Read(number, func() { ok = true })
	s.pass(500 * time.Millisecond)
	s.at[seat].Unread(number)
	return ok
}

func (s *gateNet) describe(seat uint64) cluster.Description {
	d, err := cluster.Describe(s.at[seat].log, s.at[seat].id)
	if err != nil {
		s.t.Fatal(err)
	}
	return d
}

// eachSize runs a test with one and with three replicas in each site.
func eachSize(t *testing.T, test func(t *testing.T, n uint64)) {
	for _, n := range []uint64{1, 3} {
		t.Run(fmt.Sprintf("%d+%d", n, n), func(t *testing.T) { test(t, n) })
	}
}
