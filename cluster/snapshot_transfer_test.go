package cluster_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/raftlog"
)

// keeper is a tally whose entries stay alive, so a snapshot has them all. Its pages have only
// the beginning of each command.
type keeper struct {
	*tally
	alive []uint64
	told  int // of alive, in pages already
}

func (k *keeper) Apply(e cluster.Entry, out []string) ([]string, error) {
	if len(e.Commands) > 0 {
		k.alive = append(k.alive, e.Index)
	}
	var short [][]byte
	for _, c := range e.Commands {
		short = append(short, c[:min(len(c), 8)])
	}
	e.Commands = short
	return k.tally.Apply(e, out)
}

func (k *keeper) Changed(yield func(key, value []byte)) {
	k.tally.Changed(yield)
	for ; k.told < len(k.alive); k.told++ {
		yield(binary.BigEndian.AppendUint64([]byte{'l'}, k.alive[k.told]), []byte{1})
	}
}

func (k *keeper) Live(r cluster.Range, yield func(uint64)) {
	for _, i := range k.alive {
		if i >= r.Lo && i < r.Hi {
			yield(i)
		}
	}
}

func (k *keeper) Reset() {
	k.tally.Reset()
	k.alive, k.told = nil, 0
}

func (k *keeper) LoadPage(key, value []byte) error {
	if key[0] != 'l' {
		return k.tally.LoadPage(key, value)
	}
	k.alive = append(k.alive, binary.BigEndian.Uint64(key[1:]))
	k.told = len(k.alive)
	return nil
}

// transfer is one snapshot on the wire.
type transfer struct {
	offer int   // bytes
	sent  int   // bytes
	err   error // as the sender sees it
}

// resumingWire is a wire between servers that know how to resume snapshots.
type resumingWire struct {
	wire
	plan *plan
}

// plan says what happens to the first snapshot. The others arrive.
type plan struct {
	begun func()            // called before the first snapshot is sent; may be nil
	cut   func(all int) int // returns how many bytes of the first large write arrive; may be nil

	logs [3]*trimmedLog

	mu        sync.Mutex
	transfers []*transfer
}

// trimmedLog notes how far a log was trimmed.
type trimmedLog struct {
	cluster.Log
	below atomic.Uint64
}

func (l *trimmedLog) Trim(below uint64) bool {
	l.below.Store(below)
	return l.Log.Trim(below)
}

func (p *plan) begin() (t *transfer, first bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	t = &transfer{}
	p.transfers = append(p.transfers, t)
	return t, len(p.transfers) == 1
}

type sendingSide struct {
	io.Writer
	offers <-chan []byte
	t      *transfer
	begun  func()
	cut    func(all int) int
}

func (s *sendingSide) Offered() ([]byte, error) {
	if s.begun != nil {
		s.begun()
	}
	offer := <-s.offers
	s.t.offer = len(offer)
	return offer, nil
}

func (s *sendingSide) Write(b []byte) (int, error) {
	whole := len(b)
	if s.cut != nil {
		b = b[:s.cut(whole)]
	}
	n, err := s.Writer.Write(b)
	s.t.sent += n
	if err == nil && n < whole {
		err = errors.New("the connection broke")
	}
	return n, err
}

type receivingSide struct {
	io.Reader
	offers  chan<- []byte
	offered bool
}

func (r *receivingSide) Offer(b []byte) error {
	r.offered = true
	r.offers <- b
	return nil
}

func (r *receivingSide) Read(b []byte) (int, error) {
	if !r.offered {
		_ = r.Offer(nil) // always nil
	}
	return r.Reader.Read(b)
}

func (w resumingWire) SendSnapshot(server uint64, e cluster.Envelope, m *pb.Message, body func(io.Writer) error, done func(error)) {
	t, first := w.plan.begin()
	offers := make(chan []byte, 1)
	r, pipe := io.Pipe()
	s := &sendingSide{Writer: pipe, offers: offers, t: t}
	if first {
		s.begun, s.cut = w.plan.begun, w.plan.cut
	}
	taken := make(chan error, 1)
	w.net.wg.Go(func() {
		err := w.net.receiver(w.from, server).ReceiveSnapshot(w.from, e, proto.Clone(m).(*pb.Message), &receivingSide{Reader: r, offers: offers})
		_ = r.CloseWithError(errors.New("refused")) // always nil
		close(offers)                               // a receiver that refuses at once offers nothing, and the sender must not wait
		taken <- err
	})
	w.net.wg.Go(func() {
		t.err = body(s)
		_ = pipe.CloseWithError(t.err) // always nil; without an error the reader sees the end
		t.err = errors.Join(t.err, <-taken)
		done(t.err)
	})
}

// keepers is a trio whose members keep all entries, in logs that can resume snapshots.
func keepers(t *testing.T, p *plan) *trio {
	c := &trio{t: t, heartbeat: 2, net: &network{hosts: map[uint64]*cluster.Host{}, cut: map[[2]uint64]bool{}, sent: map[pb.MessageType]int{}}, fails: make(chan error, 3)}
	for i := range c.groups {
		server := uint64(i + 1)
		c.hosts[i] = cluster.OpenHost(cluster.HostOptions{
			Transport: resumingWire{wire{c.net, server}, p}, Server: server, Incarnation: server, Logger: slog.New(slog.DiscardHandler),
		})
		c.net.hosts[server] = c.hosts[i]
	}
	t.Cleanup(func() { c.close() })
	for i := range c.groups {
		id := uint64(i + 1)
		engine, err := raftlog.Open(raftlog.Options{Dir: t.TempDir(), Mode: raftlog.Memory})
		if err != nil {
			t.Fatal(err)
		}
		log, err := engine.Create(7, raftlog.Copy{ReplicaID: id, Voters: []uint64{1, 2, 3}})
		if err != nil {
			t.Fatal(err)
		}
		p.logs[i] = &trimmedLog{Log: log}
		k := &keeper{tally: &tally{}}
		c.machines[i] = k.tally
		c.groups[i], err = cluster.StartGroup(c.hosts[i], cluster.GroupConfig{
			Options: cluster.Options{Group: 7, ID: id, Rank: i, Tick: 50 * time.Millisecond, HeartbeatTicks: 2, ElectionTicks: 10, Seed: id},
			Name:    "test", Members: []cluster.Member{{Replica: 1, Server: 1}, {Replica: 2, Server: 2}, {Replica: 3, Server: 3}},
			OnFail: func(err error) { c.fails <- err },
		}, p.logs[i], k, k)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			_ = c.groups[i].Close() // tests look at errors themselves
			if err := engine.Close(); err != nil {
				t.Error(err)
			}
		})
		if err := c.groups[i].Retain(t.Context(), cluster.Retention{Leader: 64 << 10, Follower: 4 << 10, Grain: 256, Unheard: 30 * time.Second}); err != nil {
			t.Fatal(err)
		}
	}
	return c
}

// fill makes the log grow by some KiB.
func (c *trio) fill(at, kib int) {
	for i := range kib {
		if a := <-propose(c.t, c.groups[at], fmt.Sprintf("%d %s", i, strings.Repeat("x", 1000))); a.err != nil {
			c.t.Error(a.err)
		}
	}
}

// leaveBehind returns the leader, and a follower that lacks more than the leader keeps.
func (c *trio) leaveBehind() (leader, behind int) {
	leader = c.leader()
	behind = (leader + 1) % 3
	c.net.isolate(uint64(behind+1), true)
	c.fill(leader, 200)
	time.Sleep(3 * time.Second) // a checkpoint
	c.fill(leader, 1)
	return leader, behind
}

func TestSnapshotIsResumedAfterABrokenConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &plan{cut: func(all int) int { return all * 9 / 10 }}
		c := keepers(t, p)
		_, behind := c.leaveBehind()
		c.net.isolate(uint64(behind+1), false)
		c.settle(0, 1, 2)
		p.resumed(t, 2)
	})
}

// TestNextLeaderResumesASnapshot ends the leader while it sends a snapshot.
func TestNextLeaderResumesASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &plan{}
		c := keepers(t, p)
		old, behind := c.leaveBehind()
		p.cut = func(all int) int {
			go c.groups[old].Close()
			<-c.groups[old].Done()
			return all * 9 / 10
		}
		c.net.isolate(uint64(behind+1), false)
		c.settle(behind, 3-old-behind)
		p.resumed(t, 2)
	})
}

// TestLogOutrunsASnapshot lets the log grow beyond what the leader keeps, while it sends a
// snapshot. The receiver does not install that one. The next one brings only the rest.
func TestLogOutrunsASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &plan{}
		c := keepers(t, p)
		leader, behind := c.leaveBehind()
		p.begun = func() {
			c.fill(leader, 100)
			time.Sleep(3 * time.Second) // a checkpoint
			c.fill(leader, 1)
		}
		c.net.isolate(uint64(behind+1), false)
		c.settle(0, 1, 2)
		p.resumed(t, 2)
		if err := p.transfers[0].err; err == nil || !strings.Contains(err.Error(), "outrun") {
			t.Errorf("the first snapshot ended with: %v", err)
		}
	})
}

// TestLogIsTrimmedWhileASnapshotIsSent: the receiver needs no entry yet, so the log need not
// keep any in memory for it.
func TestLogIsTrimmedWhileASnapshotIsSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &plan{}
		c := keepers(t, p)
		leader, behind := c.leaveBehind()
		p.begun = func() {
			last := c.first(leader)
			c.fill(leader, 20)
			time.Sleep(time.Second)
			if below := p.logs[leader].below.Load(); below < last+20 {
				t.Errorf("the leader keeps entries from %d on in memory", below)
			}
		}
		c.net.isolate(uint64(behind+1), false)
		c.settle(0, 1, 2)
		if len(p.transfers) == 0 {
			t.Error("no snapshot was sent")
		}
	})
}

// resumed checks that there were some snapshots, that the last one arrived, and that it
// brought less than the first one.
func (p *plan) resumed(t *testing.T, snapshots int) {
	t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.transfers) != snapshots {
		t.Errorf("%d snapshots were sent, want %d", len(p.transfers), snapshots)
	}
	first, last := p.transfers[0], p.transfers[len(p.transfers)-1]
	if first.err == nil || last.err != nil || last.offer == 0 {
		t.Errorf("the first snapshot ended with %v, the last with %v after an offer of %d bytes", first.err, last.err, last.offer)
	}
	if last.sent > first.sent*3/4 {
		t.Errorf("%d bytes were sent after %d had arrived", last.sent, first.sent)
	}
}
