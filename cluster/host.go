package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math"
	"runtime/pprof"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// HostOptions configure a Host.
type HostOptions struct {
	Transport   Transport
	Server      uint64 // this server's id; see SetServer
	Incarnation uint64 // random, of this process
	Logger      *slog.Logger
	// OnPeerUp, if set, is called when another server is connected. It must not block.
	OnPeerUp func()
	// Now reads this server's wall clock. nil is time.Now.
	Now func() time.Time
}

const (
	// tickEvery is how often the host checks which groups are due a tick. It bounds
	// how late a tick is.
	tickEvery = 10 * time.Millisecond
	// restMost is the longest pause of the host's ticker while all groups are quiet.
	restMost = time.Minute
)

// replicaKey names a replica: a server may host two of one group, though it
// should not.
type replicaKey struct{ group, replica uint64 }

// Host runs the replicas of one server. It ticks them together and gives them the
// messages of peers. It implements [Receiving].
type Host struct {
	opts  HostOptions
	start time.Time
	stop  context.CancelFunc
	done  chan struct{}
	timer *time.Timer    // when to look at the groups next
	wg    sync.WaitGroup // snapshots between replicas here

	mu struct {
		sync.RWMutex
		groups map[replicaKey]member
		list   []member             // of groups; replaced, never changed
		clocks map[uint64]peerClock // by server
		sorted []int64              // the offsets of the clocks that count; replaced, never changed
		signs  map[uint64]sign      // of life, by server that is up
		awake  []member             // want ticks again, and the ticker does not know them yet
		rests  bool                 // the timer is set for longer than tickEvery
	}
	// patience is the shortest election timeout of a group here that may be quiet.
	patience atomic.Int64
}

// sign has the last signs of life of another server, in Now.Mono. Each side dials a
// connection of its own, and either may fail alone. Clocks that arrive show that the
// other's connection works; echoes show that this server's does.
type sign struct {
	heard int64 // when a clock came from it
	echo  int64 // when the last clock that it echoed had left this server
}

// bothWays returns the last moment at which both connections are known to have
// worked.
func (s sign) bothWays() int64 { return min(s.heard, s.echo) }

// member is a Group without its type parameter.
type member interface {
	tick(now int64) bool
	watch(silence func(server uint64, asks bool) int64)
	patience() int64
	receive(server uint64, e Envelope, m *pb.Message, a Arrival)
	receiveSnapshot(server uint64, e Envelope, m *pb.Message, body io.Reader) error
	peerDown(server uint64)
}

// OpenHost starts a host. It must be closed after its groups.
func OpenHost(opts HostOptions) *Host {
	ctx, stop := context.WithCancel(context.Background())
	h := &Host{opts: opts, start: time.Now(), stop: stop, done: make(chan struct{}), timer: time.NewTimer(tickEvery)}
	h.mu.groups = map[replicaKey]member{}
	h.mu.clocks = map[uint64]peerClock{}
	h.mu.signs = map[uint64]sign{}
	h.patience.Store(math.MaxInt64)
	go pprof.Do(ctx, pprof.Labels("host", "ticker"), h.run)
	return h
}

// SetTransport gives the host the transport that was opened with the host as
// its receiver. It must be called before the first group starts.
func (h *Host) SetTransport(t Transport) { h.opts.Transport = t }

// Close stops ticking. The groups must be closed before, by their owners.
func (h *Host) Close() error {
	h.stop()
	<-h.done
	h.wg.Wait()
	return nil
}

func (h *Host) run(ctx context.Context) {
	defer close(h.done)
	defer h.timer.Stop()
	var awake []member
	for {
		select {
		case <-ctx.Done():
			return
		case <-h.timer.C:
			now := h.now().Mono
			awake = slices.DeleteFunc(h.arrived(awake), func(g member) bool { return h.rests(g, now) })
			h.watch(now)
			h.pause(len(awake) == 0, now)
		}
	}
}

// pause sets the timer. While all groups are quiet, the ticker has nothing to do
// until a server may have been silent for too long.
func (h *Host) pause(quiet bool, now int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.rests = quiet && len(h.mu.awake) == 0
	wait := int64(tickEvery)
	if h.mu.rests {
		wait = int64(restMost)
		for _, s := range h.mu.signs {
			wait = min(wait, h.patience.Load()-(now-s.bothWays()))
		}
	}
	h.timer.Reset(max(tickEvery, time.Duration(wait)))
}

// hurry ends a long pause of the ticker. The caller holds mu.
func (h *Host) hurry() {
	if h.mu.rests {
		h.mu.rests = false
		h.timer.Reset(tickEvery)
	}
}

// arrive puts a group on the ticker's list. The group must not be on it already.
func (h *Host) arrive(g member) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.awake = append(h.mu.awake, g)
	h.hurry()
}

// arrived appends the groups that want ticks again to the list to.
func (h *Host) arrived(to []member) []member {
	h.mu.Lock()
	defer h.mu.Unlock()
	to = append(to, h.mu.awake...)
	clear(h.mu.awake)
	h.mu.awake = h.mu.awake[:0]
	return to
}

// rests ticks a group that is awake, and reports whether it wants no more ticks. A
// group that has just gone quiet may have missed that a server is down, so it is
// told.
func (h *Host) rests(g member, now int64) bool {
	if g.tick(now) {
		return false
	}
	g.watch(h.silence(now))
	return true
}

// watch checks whether a connected server has been silent for too long, and tells the
// quiet groups with a replica there. It repeats this while the silence lasts, but a
// group that was told soon wakes. When a server goes down, PeerDown tells the groups.
func (h *Host) watch(now int64) {
	patience, long := h.patience.Load(), false
	h.mu.RLock()
	for _, s := range h.mu.signs {
		long = long || now-s.bothWays() >= patience
	}
	h.mu.RUnlock()
	if !long {
		return
	}
	silence := h.silence(now)
	for _, g := range h.members() {
		g.watch(silence)
	}
}

// Beat returns how often this server must send keepalives to others. An election
// timeout has room for at least five of them, or for three if it is short. Every
// server with a replica of a group knows the group's election timeout, so all of them
// send often enough.
func (h *Host) Beat() time.Duration {
	return min(max(time.Duration(h.patience.Load())/5, Beat), 2*Beat)
}

// silence returns a function that tells how long a server has been silent. If asks is
// set, a server that sends but does not answer counts as silent too. A server that is
// down counts as never heard.
func (h *Host) silence(now int64) func(server uint64, asks bool) int64 {
	h.mu.RLock()
	defer h.mu.RUnlock()
	signs, own := maps.Clone(h.mu.signs), h.opts.Server
	return func(server uint64, asks bool) int64 {
		switch {
		case server == own:
			return 0
		case asks:
			return now - signs[server].bothWays()
		default:
			return now - signs[server].heard
		}
	}
}

// seen returns the last moment at which another server was heard and is known to have
// heard this one.
func (h *Host) seen(server uint64) int64 {
	h.mu.RLock()
	defer h.mu.RUnlock()
	if server == h.opts.Server {
		return h.mono(time.Now())
	}
	return h.mu.signs[server].bothWays()
}

// Echo implements [Receiving].
func (h *Host) Echo(server uint64, left time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if s, up := h.mu.signs[server]; up {
		h.mu.signs[server] = sign{heard: s.heard, echo: max(s.echo, h.mono(left))}
	}
}

func (h *Host) members() []member {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.mu.list
}

func (h *Host) add(key replicaKey, g member) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.mu.groups[key] != nil {
		return fmt.Errorf("cluster: replica %d of group %d already runs on this server", key.replica, key.group)
	}
	h.mu.groups[key] = g
	h.setList()
	h.patience.Store(min(h.patience.Load(), g.patience()))
	return nil
}

func (h *Host) remove(key replicaKey, g member) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.mu.groups[key] == g {
		delete(h.mu.groups, key)
		h.setList()
	}
}

func (h *Host) setList() {
	h.mu.list = make([]member, 0, len(h.mu.groups))
	for _, g := range h.mu.groups {
		h.mu.list = append(h.mu.list, g)
	}
}

func (h *Host) replica(e Envelope) member {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.mu.groups[replicaKey{e.Group, e.To}]
}

// send carries a message to another replica, which may be on this server.
func (h *Host) send(server uint64, e Envelope, m *pb.Message) bool {
	if server == h.server() {
		h.Receive(server, e, m, Arrival{}) // the sender is in a turn
		return true
	}
	return h.opts.Transport.Send(server, e, m)
}

// sendSnapshot streams a snapshot to another replica, which may be on this
// server.
func (h *Host) sendSnapshot(server uint64, e Envelope, m *pb.Message, body func(io.Writer) error, done func(error)) {
	if server != h.server() {
		h.opts.Transport.SendSnapshot(server, e, m, body, done)
		return
	}
	r, w := io.Pipe()
	h.wg.Go(func() { _ = w.CloseWithError(body(w)) }) // always nil
	h.wg.Go(func() {
		err := h.ReceiveSnapshot(server, e, m, r)
		_ = r.CloseWithError(io.ErrClosedPipe) // always nil; ends the writer if it is still writing
		done(err)
	})
}

// SetServer sets this server's id, once the realm has assigned it.
func (h *Host) SetServer(id uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.opts.Server = id
}

func (h *Host) server() uint64 {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.opts.Server
}

// now reads this process's monotonic clock and the median of the servers' wall clocks.
// Because of the median, a single wrong clock has no effect.
func (h *Host) now() Now {
	now, _ := h.readClocks()
	return now
}

// readClocks is now, and also returns this server's own wall clock. The median of an even number of
// clocks is the lower middle one.
func (h *Host) readClocks() (now Now, own int64) {
	t := time.Now()
	h.mu.RLock()
	others := h.mu.sorted
	h.mu.RUnlock()
	own = t.UnixNano()
	if h.opts.Now != nil {
		own = h.opts.Now().UnixNano()
	}
	now = Now{Mono: h.mono(t), Wall: own}
	middle := len(others) / 2
	if middle < len(others) {
		now.Wall = min(now.Wall, now.Mono+others[middle])
	}
	if middle > 0 {
		now.Wall = max(now.Wall, now.Mono+others[middle-1])
	}
	return now, own
}

// mono converts a moment to Now.Mono.
func (h *Host) mono(t time.Time) int64 { return int64(t.Sub(h.start)) + 1 }

// Receive implements [Receiving].
func (h *Host) Receive(server uint64, e Envelope, m *pb.Message, a Arrival) {
	if g := h.replica(e); g != nil {
		g.receive(server, e, m, a)
	}
}

var errNoGroup = errors.New("cluster: this replica does not run here")

// ReceiveSnapshot implements [Receiving].
func (h *Host) ReceiveSnapshot(server uint64, e Envelope, m *pb.Message, body io.Reader) error {
	g := h.replica(e)
	if g == nil {
		return errNoGroup
	}
	return g.receiveSnapshot(server, e, m, body)
}

// PeerUp implements [Receiving].
func (h *Host) PeerUp(server uint64) {
	if h.opts.OnPeerUp != nil {
		h.opts.OnPeerUp()
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.signs[server] = sign{}
	h.sortClocks()
	h.hurry() // the server counts as silent until it is heard
}

// PeerDown implements [Receiving].
func (h *Host) PeerDown(server uint64) {
	h.mu.Lock()
	clock := h.mu.clocks[server] // stays, because late keepalives may follow
	clock.current = false
	h.mu.clocks[server] = clock
	delete(h.mu.signs, server)
	h.sortClocks()
	h.mu.Unlock()
	h.StillDown(server)
}

// StillDown implements [Receiving]. Without it, a follower would return to a dead leader for an election timeout.
func (h *Host) StillDown(server uint64) {
	for _, g := range h.members() {
		g.peerDown(server)
	}
}

// Wall implements [Receiving].
func (h *Host) Wall(server uint64, theirs int64) {
	now := h.now().Mono
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.clocks[server] = h.mu.clocks[server].hear(theirs, now)
	h.sortClocks()
	if s, up := h.mu.signs[server]; up {
		h.mu.signs[server] = sign{heard: now, echo: s.echo}
	}
}

// sortClocks follows each change of the clocks, or of the servers that are up. The caller holds mu.
func (h *Host) sortClocks() {
	sorted := make([]int64, 0, len(h.mu.clocks))
	for server, clock := range h.mu.clocks {
		if _, up := h.mu.signs[server]; up && clock.current {
			sorted = append(sorted, clock.offset)
		}
	}
	slices.Sort(sorted)
	h.mu.sorted = sorted
}
