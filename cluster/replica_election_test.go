package cluster

import (
	"container/heap"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/perdure/perdure/internal/testtier"
)

// hustings is a group in simulated time. Messages and writes take time. Messages from
// one replica to another arrive in order.
type hustings struct {
	t       *testing.T
	rng     *rand.Rand
	now     Now
	pending occasions
	seats   []*seat
	write   time.Duration // the longest that one takes
	far     time.Duration // the least that a message takes
	delay   time.Duration // the longest that it takes on top
	notice  time.Duration // the longest until a killed one is noticed
	stall   time.Duration // the longest that a replica does nothing at a time
	behind  int           // the replica that gets its messages late, -1 if none
}

// seat is a replica with its log.
type seat struct {
	*Replica
	log     plainLog
	dead    bool
	armed   int64         // Mono of the turn that is to come at the latest, 0 none
	stalled int64         // Mono until which it does nothing
	slow    time.Duration // what each write of something takes on top
	written int64         // when the last write is done
	last    map[int]int64 // when the last message to another arrives
	hears   map[int]bool  // the others from which messages arrive
}

// occasion is an event at a certain time.
type occasion struct {
	at, n int64
	do    func()
}

type occasions []occasion

func (o occasions) Len() int { return len(o) }
func (o occasions) Less(i, j int) bool {
	return o[i].at < o[j].at || o[i].at == o[j].at && o[i].n < o[j].n
}
func (o occasions) Swap(i, j int) { o[i], o[j] = o[j], o[i] }
func (o *occasions) Push(x any)   { *o = append(*o, x.(occasion)) }
func (o *occasions) Pop() any {
	last := len(*o) - 1
	x := (*o)[last]
	*o = (*o)[:last]
	return x
}

func newHustings(t *testing.T, seed uint64, replicas int, write time.Duration) *hustings {
	h := &hustings{t: t, rng: rand.New(rand.NewPCG(seed, 1)), now: Now{Mono: 1, Wall: 1}, write: write, delay: time.Millisecond, notice: 40 * time.Millisecond, behind: -1}
	var voters []uint64
	for i := range replicas {
		voters = append(voters, uint64(i+1))
	}
	ranks := h.rng.Perm(replicas)
	for i := range replicas {
		m := &blank{}
		s := &seat{log: plainLog{raft.NewMemoryStorage(), voters}, last: map[int]int64{}, hears: map[int]bool{}}
		for o := range replicas {
			s.hears[o] = true
		}
		var err error
		s.Replica, err = NewReplica(Options{
			Group: 7, ID: uint64(i + 1), Rank: ranks[i], Tick: 50 * time.Millisecond, HeartbeatTicks: 2, ElectionTicks: 10, Seed: seed,
		}, s.log, m, m, h.now)
		if err != nil {
			t.Fatal(err)
		}
		h.seats = append(h.seats, s)
	}
	for i := range h.seats {
		h.in(time.Duration(h.rng.Int64N(int64(50*time.Millisecond))), func() { h.tick(i) })
		h.turn(i)
	}
	return h
}

// in makes something happen after a time.
func (h *hustings) in(d time.Duration, do func()) int64 {
	at := h.now.Mono + int64(d)
	h.at(at, do)
	return at
}

func (h *hustings) at(at int64, do func()) {
	heap.Push(&h.pending, occasion{at, int64(h.rng.Uint32()), do})
}

// up draws a duration of at most most. Small ones are more likely.
func (h *hustings) up(most time.Duration) time.Duration {
	return most/20 + time.Duration(h.rng.Int64N(int64(most)))*time.Duration(h.rng.IntN(20)+1)/20
}

// run lets time pass until it is enough.
func (h *hustings) run(most time.Duration, enough func() bool) bool {
	for end := h.now.Mono + int64(most); !enough(); {
		if len(h.pending) == 0 || h.pending[0].at > end {
			return false
		}
		o := heap.Pop(&h.pending).(occasion)
		h.now.Wall += o.at - h.now.Mono
		h.now.Mono = o.at
		o.do()
	}
	return true
}

func (h *hustings) tick(i int) {
	if s := h.seats[i]; !s.dead {
		s.Tick(h.now)
		h.turn(i)
		h.in(50*time.Millisecond, func() { h.tick(i) })
	}
}

// turn carries out what a replica can do.
func (h *hustings) turn(i int) {
	s := h.seats[i]
	if s.dead {
		return
	}
	if s.stalled > h.now.Mono {
		h.at(s.stalled, func() { h.turn(i) })
		return
	}
	var eff Effects
	if err := s.Advance(h.now, &eff); err != nil {
		h.t.Fatal(err)
	}
	for _, w := range eff.Writes {
		took := h.up(h.write)
		if w.Write.HardState != nil || len(w.Write.Entries) > 0 {
			took += s.slow
		}
		s.written = max(s.written+1, h.now.Mono+int64(took))
		h.at(s.written, func() {
			if s.dead {
				return
			}
			var done Effects
			s.log.Append(w.Write, func(bool) {
				if err := s.Stored(w, &done); err != nil {
					h.t.Fatal(err)
				}
			})
			h.send(i, done.Messages)
			h.turn(i)
		})
	}
	h.send(i, eff.Messages)
	if d := s.Deadline(); d != 0 && (s.armed <= h.now.Mono || d < s.armed) {
		s.armed = max(d, h.now.Mono+1)
		h.at(s.armed, func() { h.turn(i) })
	}
}

func (h *hustings) send(from int, messages []*pb.Message) {
	s := h.seats[from]
	for _, m := range messages {
		to := int(m.GetTo() - 1)
		delay := h.delay
		if to == h.behind && m.GetType() == pb.MsgApp {
			delay *= 20
		}
		s.last[to] = max(s.last[to]+1, h.now.Mono+int64(h.far+h.up(delay)))
		h.at(s.last[to], func() {
			if other := h.seats[to]; !other.dead && other.hears[from] {
				other.Step(h.now, m)
				h.turn(to)
			}
		})
	}
}

// leader returns the replica that leads and may answer, or -1.
func (h *hustings) leader() int {
	return slices.IndexFunc(h.seats, func(s *seat) bool { return !s.dead && s.role == raft.StateLeader && s.led })
}

// stalls makes a replica run no turns from time to time. Its input waits meanwhile.
func (h *hustings) stalls(i int) {
	h.seats[i].stalled = h.now.Mono + int64(h.up(h.stall))
	h.in(h.up(4*h.stall), func() { h.stalls(i) })
}

// kill ends a replica. The other replicas notice that at different times. Until then
// they still receive messages that it had sent.
func (h *hustings) kill(gone int) {
	h.seats[gone].dead = true
	for i, s := range h.seats {
		h.in(h.far+h.up(h.notice), func() {
			s.hears[gone] = false
			if !s.dead {
				s.PeerDown(h.now, uint64(gone+1))
				h.turn(i)
			}
		})
	}
}

// straggle lets an append of a killed leader reach a replica after it has noticed the loss. The replica
// then hears again that the leader is down, as it does from the transport.
func (h *hustings) straggle(gone, to int, most time.Duration) {
	s, term := h.seats[to], h.seats[gone].term
	h.in(h.far+h.notice*21/20+h.up(most), func() {
		last, _ := s.log.LastIndex() // a log in memory never fails
		m := &pb.Message{Type: pb.MsgApp.Enum(), From: new(uint64(gone + 1)), To: new(uint64(to + 1)), Term: &term, Index: &last, LogTerm: &term}
		if h.rng.IntN(2) == 0 {
			m.Entries = []*pb.Entry{{Term: &term, Index: new(last + 1)}}
		}
		s.Step(h.now, m)
		h.turn(to)
		h.in(h.up(most), func() {
			s.PeerDown(h.now, uint64(gone+1))
			h.turn(to)
		})
	})
}

// publish makes the leader propose now and then.
func (h *hustings) publish() {
	if i := h.leader(); i >= 0 {
		h.seats[i].Propose(Proposal{Command: []byte("x")})
		h.turn(i)
	}
	h.in(h.up(3*time.Millisecond), h.publish)
}

// When the leader is killed, the others elect a successor before the first election
// timeout can have passed. If a write takes up to 30 ms, that holds for any difference
// between the logs, and for any order in which the replicas notice the loss: campaigns
// do not disturb each other. If a write takes up to 150 ms, some elections need the
// timeout. The seeds for that case were chosen because each shows what one rule is for.
func TestTheDeadHaveASuccessorAtOnce(t *testing.T) {
	testtier.Long(t)
	const timeout = 500 * time.Millisecond
	for _, tc := range []struct {
		replicas int
		write    time.Duration
		seeds    uint64   // from 0
		also     []uint64 // each shows what one of the rules in replica_election.go is for
	}{
		{3, 100 * time.Microsecond, 40, []uint64{57, 979}},
		{5, 100 * time.Microsecond, 40, []uint64{158, 960}},
		{3, 5 * time.Millisecond, 40, []uint64{297, 863}},
		{5, 5 * time.Millisecond, 40, []uint64{853}},
		{3, 30 * time.Millisecond, 80, []uint64{832}},
		{5, 30 * time.Millisecond, 40, nil},
		{3, 150 * time.Millisecond, 0, []uint64{157, 177, 312, 904, 936}},
	} {
		t.Run(fmt.Sprintf("%d replicas, writes up to %v", tc.replicas, tc.write), func(t *testing.T) {
			for seed := range tc.seeds {
				tc.also = append(tc.also, seed)
			}
			for _, seed := range tc.also {
				h := newHustings(t, seed, tc.replicas, tc.write)
				led := func() bool { return h.leader() >= 0 }
				if !h.run(time.Minute, led) {
					t.Fatalf("seed %d: nobody leads", seed)
				}
				h.publish()
				if seed%2 == 0 {
					h.behind = (h.leader() + 1) % tc.replicas
				}
				h.run(time.Duration(h.rng.Int64N(int64(300*time.Millisecond))), func() bool { return false })
				h.run(time.Minute, led)
				h.kill(h.leader())
				if !h.run(timeout, led) {
					t.Errorf("seed %d: nobody leads %v after the kill", seed, timeout)
				}
			}
		})
	}
}

// A late append makes a follower return to its dead leader for a moment. It ignores candidates
// meanwhile, and its log may grow. The election still needs no timeout.
func TestALateAppendDelaysNoElection(t *testing.T) {
	const timeout = 500 * time.Millisecond
	for seed := range testtier.Size[uint64](150, 5000) {
		h := newHustings(t, seed, 3, 2*time.Millisecond)
		h.notice, h.delay = time.Millisecond, 15*time.Millisecond
		led := func() bool { return h.leader() >= 0 }
		if !h.run(time.Minute, led) {
			t.Fatalf("seed %d: nobody leads", seed)
		}
		h.run(200*time.Millisecond, func() bool { return false })
		gone := h.leader()
		h.kill(gone)
		for i := range h.seats {
			if i != gone && h.rng.IntN(3) > 0 {
				h.straggle(gone, i, 40*time.Millisecond)
			}
		}
		if !h.run(timeout, led) {
			t.Errorf("seed %d: nobody leads %v after the kill", seed, timeout)
		}
	}
}

// If messages take longer than the delay between ranks, campaigns tie. They would tie
// again and again if ties did not increase that delay.
func TestFarReplicasElect(t *testing.T) {
	for _, far := range []time.Duration{10 * time.Millisecond, 20 * time.Millisecond, 30 * time.Millisecond} {
		for _, replicas := range []int{3, 5} {
			for seed := range uint64(40) {
				h := newHustings(t, seed, replicas, 2*time.Millisecond)
				h.far, h.notice = far, 5*time.Millisecond
				led := func() bool { return h.leader() >= 0 }
				if !h.run(time.Minute, led) {
					t.Fatalf("%d replicas, %v apart, seed %d: nobody leads", replicas, far, seed)
				}
				h.run(time.Second, func() bool { return false })
				h.run(time.Minute, led)
				h.kill(h.leader())
				if !h.run(3*time.Second, led) {
					t.Errorf("%d replicas, %v apart, seed %d: nobody leads 3 s after the kill", replicas, far, seed)
				}
			}
		}
	}
}

// Disks need three or six election timeouts for a write. The first election has all replicas, and the second lacks the leader.
func TestSlowDisksElect(t *testing.T) {
	for _, slow := range [][]time.Duration{{3, 3, 3}, {6, 6, 6}, {0, 3, 3}, {0, 0, 6}, {0, 3, 3, 6, 6}, {0, 0, 6, 6, 6}} {
		for seed := range uint64(20) {
			h := newHustings(t, seed, len(slow), time.Millisecond)
			for i, s := range h.seats {
				s.slow = slow[i] * 500 * time.Millisecond
			}
			for election := range 2 {
				if !h.run(45*time.Second, func() bool { return h.leader() >= 0 }) {
					t.Fatalf("disks %d, seed %d: nobody wins election %d", slow, seed, election)
				}
				h.kill(h.leader())
			}
		}
	}
}

// Replicas that stall now and then receive many messages at once. A replica may
// promise a vote at the very moment at which its own campaign is due. It still
// postpones that campaign. So hardly any election needs the timeout.
func TestStallsSeldomTieCampaigns(t *testing.T) {
	const timeout, seeds, most = 500 * time.Millisecond, 300, 10
	slow := 0
	for seed := range uint64(seeds) {
		h := newHustings(t, seed, 3, 5*time.Millisecond)
		led := func() bool { return h.leader() >= 0 }
		if !h.run(time.Minute, led) {
			t.Fatalf("seed %d: nobody leads", seed)
		}
		h.kill(h.leader())
		h.stall = 200 * time.Millisecond
		for i := range h.seats {
			h.stalls(i)
		}
		if !h.run(timeout, led) {
			slow++
		}
	}
	if slow > most {
		t.Errorf("%d of %d elections took more than %v, want at most %d", slow, seeds, timeout, most)
	}
}

// A learner never campaigns. It must still notice that its leader is gone.
func TestALearnerForgetsASilentLeader(t *testing.T) {
	p := widow(t, 0, 2, 3) // replica 1 has no vote
	hear := func() {
		p.Step(p.now, &pb.Message{Type: pb.MsgHeartbeat.Enum(), From: new(uint64(3)), To: new(uint64(1)), Term: new(uint64(2))})
		p.advance(0)
		p.store()
	}
	silence := func(ticks int) {
		for range ticks {
			p.advance(p.opts.Tick)
			p.Tick(p.now)
		}
		p.advance(0)
	}
	hear()
	silence(2 * p.opts.ElectionTicks)
	if p.leader != 3 {
		t.Fatalf("it follows %d after two election timeouts, want 3", p.leader)
	}
	silence(1)
	if p.leader != 0 {
		t.Errorf("it still follows %d, which is silent", p.leader)
	}
	if hear(); p.leader != 3 {
		t.Errorf("it follows %d, which it hears again, want 3", p.leader)
	}
}
