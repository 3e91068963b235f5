package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"runtime/debug"
	"runtime/pprof"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// inboxMessages bounds the peer messages that wait for a group's loop. Raft
// repeats what is dropped. It is four times what one follower may have in flight.
const inboxMessages = 4 * maxInflightMessages

// Member is where a seat of a group is. A seat has the id of its first replica.
type Member struct {
	Replica uint64
	Server  uint64
}

// GroupConfig is what a host needs to run one replica of a group.
type GroupConfig struct {
	Options
	Name    string // of the group, for logs and profiles
	Members []Member
	// OnFail is called once, on the group's own goroutine, when an error stops the
	// replica.
	OnFail func(error)
	// OnPast, if not nil, is called before the replica counts as stopped by a proof. It must make sure that no
	// replica starts on this log again.
	OnPast func(*PastError)
	// OnVoters, if not nil, is called in a turn when other replicas have a vote than before, or
	// when this one has become a member without a vote.
	OnVoters func()
	// OnLeader, if not nil, is called in a turn when the leader or the term has changed. server is
	// 0 if this replica knows no leader. here says that this replica is the leader.
	OnLeader func(server, term uint64, here bool)
}

// Group runs one replica, in turns. Only a turn touches the replica, its machine and
// everything they point to. One turn runs at a time, so the machine needs no lock.
// All input reaches them through the inbox. The group's own goroutine, the loop, runs
// most turns. The goroutine that brings a lone message may run the turn for it (see
// runInline).
type Group struct {
	cfg     GroupConfig
	host    *Host
	replica *Replica
	log     Log
	logger  *slog.Logger
	places  *places
	timings Timings

	mu struct {
		sync.Mutex
		inbox
		bytes     int // of proposals accepted and not done
		count     int // of them
		admission admission
	}
	// turns is held during a turn, by the loop or by the goroutine that brought a
	// lone message. It guards the replica, its machine and the following fields.
	turns    sync.Mutex
	taken    inbox    // by the turn
	effects  Effects  // of the turn
	armed    int64    // Mono at which the loop wakes by itself, 0 never
	failed   error    // of a turn on another goroutine; the loop then ends the group
	writing  int      // writes that the log has not completed
	onFollow []func() // called when this replica does not lead

	nextTick int64 // the host's ticker owns it

	wake chan struct{} // capacity 1: a signal, not a queue
	done chan struct{} // closed when run has returned
	err  error         // why run returned; read only after done

	leader   atomic.Uint64 // replica id
	term     atomic.Uint64
	led      atomic.Bool
	voters   atomic.Pointer[[]uint64]
	learns   atomic.Bool
	caughtUp atomic.Bool
	held     atomic.Bool
	gated    atomic.Bool
	gating   atomic.Pointer[Gating] // the latest one that the replica was given
	rank     atomic.Int64           // the latest one that the replica was given
	site     atomic.Pointer[Site]   // the same

	receiving   atomic.Bool   // a snapshot is on its way in
	arrived     atomic.Uint64 // bytes of it so far
	interrupted interrupted   // a snapshot that another one can resume

	reads      atomic.Uint64 // numbers readers; see Confirm
	confirmed  atomic.Int64  // Mono at which the latest successful Confirm began; 0 if there was none
	confirming confirming    // see ConfirmTogether

	quiet   atomic.Bool // the replica needs no ticks
	ticking atomic.Bool // the host's ticker has this group on its list
}

// inbox has the input that waits for the next turn. A turn takes all of it at once.
type inbox struct {
	ticks     int
	messages  []received
	snapshots []arrived
	proposals []Proposal
	stored    []StorageWrite
	calls     []func(Now)
	down      []uint64
	silent    []uint64
	stop      bool
}

// received is a message of another replica.
type received struct {
	m       *pb.Message
	release func() // see Arrival
}

type arrived struct {
	m  *pb.Message
	in Receiver
}

// StartGroup starts the replica of a group on log. A replica that may have
// forgotten is not started: see ErrMayHaveForgotten. The group must be closed.
func StartGroup[R any](h *Host, cfg GroupConfig, log Log, machine Machine[R], leading Leading) (*Group, error) {
	return startGroup(h, cfg, log, applierOf(machine), leading)
}

func startGroup(h *Host, cfg GroupConfig, log Log, machine applier, leading Leading) (*Group, error) {
	g := &Group{
		cfg: cfg, host: h, log: log,
		logger: h.opts.Logger.With("group", cfg.Name, "replica", cfg.ID),
		places: newPlaces(cfg.Members),
		wake:   make(chan struct{}, 1), done: make(chan struct{}),
	}
	g.mu.admission.now = func() int64 { return h.mono(time.Now()) }
	g.rank.Store(int64(cfg.Rank))
	cfg.logger = g.logger
	var err error
	if g.replica, err = newReplica(cfg.Options, log, machine, heralded{leading, &g.led}, h.now()); err != nil {
		return nil, err
	}
	g.replica.timings, g.replica.release = &g.timings, g.release
	voters := g.replica.Voters()
	g.voters.Store(&voters)
	g.ticking.Store(true)
	if err := h.add(replicaKey{cfg.Group, cfg.ID}, g); err != nil { // from now on, a message may run a turn
		return nil, err
	}
	h.arrive(g)
	go pprof.Do(context.Background(), pprof.Labels("group", cfg.Name), func(context.Context) { g.run() })
	return g, nil
}

// heralded sets led before it tells the machine that the replica leads. A goroutine
// that the machine wakes then finds Group.Leads true.
type heralded struct {
	Leading
	led *atomic.Bool
}

func (h heralded) Lead(term uint64, now Now) {
	h.led.Store(true)
	h.Leading.Lead(term, now)
}

func (h heralded) Unlead() {
	h.led.Store(false)
	h.Leading.Unlead()
}

// Close stops the replica and waits until it has stopped. If an error had stopped it
// before, Close returns that error. Closing twice is allowed.
func (g *Group) Close() error {
	g.post(func(in *inbox) { in.stop = true })
	<-g.done
	return g.err
}

// Done is closed when the replica has stopped.
func (g *Group) Done() <-chan struct{} { return g.done }

// Err returns why the replica stopped. It is nil while the replica runs and after a
// normal Close.
func (g *Group) Err() error {
	select {
	case <-g.done:
		return g.err
	default:
		return nil
	}
}

// Leader returns the term and the server that leads it, as far as this replica knows.
// The server is 0 if the replica knows no leader.
func (g *Group) Leader() (server, term uint64) {
	return g.places.of(g.leader.Load()), g.term.Load()
}

// Leads reports whether this replica leads and has applied everything that an
// earlier leader promised.
func (g *Group) Leads() bool { return g.led.Load() }

// SetRank changes [Options.Rank] for later campaigns. Repeating the call costs little.
func (g *Group) SetRank(rank int) {
	if g.rank.Swap(int64(rank)) != int64(rank) {
		g.Go(func(Now) { g.replica.opts.Rank = int(g.rank.Load()) })
	}
}

// Log returns the group's log, for reading.
func (g *Group) Log() Log { return g.log }

// post puts something into the inbox, unless the loop has ended.
func (g *Group) post(put func(*inbox)) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.stopped() {
		return false
	}
	put(&g.mu.inbox)
	g.signal()
	return true
}

func (g *Group) signal() {
	select {
	case g.wake <- struct{}{}:
	default:
	}
}

// stopped reports whether the group takes no more input. The caller has locked the
// inbox.
func (g *Group) stopped() bool {
	select {
	case <-g.done:
		return true
	default:
		return false
	}
}

// Do runs f in a turn of the group, where the machine may be read, and waits for it.
// On an error f has not run and will not run.
func (g *Group) Do(ctx context.Context, f func(Now)) error {
	ran := make(chan struct{})
	var once atomic.Int32 // 0 waiting, 1 running, 2 given up
	g.Go(func(now Now) {
		if once.CompareAndSwap(0, 1) {
			f(now)
			close(ran)
		}
	})
	giveUp := func(err error) error {
		if once.CompareAndSwap(0, 2) {
			return err
		}
		<-ran
		return nil
	}
	select {
	case <-ran:
		return nil
	case <-ctx.Done():
		return giveUp(context.Cause(ctx))
	case <-g.done:
		return giveUp(ErrStopped)
	}
}

// Go runs f in a later turn of the group, unless the replica stops first. Callers
// limit how many calls they have waiting.
func (g *Group) Go(f func(Now)) { g.post(func(in *inbox) { in.calls = append(in.calls, f) }) }

// run is the loop. It runs turns until the group is closed or fails.
func (g *Group) run() {
	defer g.end()
	a := alarm{timer: time.NewTimer(time.Hour)}
	defer a.timer.Stop()
	g.turns.Lock() // and not unlocked at the end, so that no other goroutine touches the replica afterwards
	for {
		g.armed = g.replica.Deadline()
		due := g.armed
		g.turns.Unlock()
		g.rest(&a, due)
		g.turns.Lock()
		if g.err = g.failed; g.err != nil {
			return
		}
		var stop bool
		if stop, g.err = g.turn(); stop || g.err != nil {
			return
		}
	}
}

// alarm is the timer of a loop. It may fire too early.
type alarm struct {
	timer *time.Timer
	at    int64 // when it fires; 0 if it is not set
}

// rest waits until there is something to do, or until a deadline unless it is 0. It leaves the
// timer as it is if that fires before the deadline. After each Reset of a timer that has not
// fired, the runtime looks through all timers, and thousands of connections have many.
func (g *Group) rest(a *alarm, due int64) {
	for {
		now := g.host.now().Mono
		if due == 0 {
			due = now + int64(time.Hour)
		}
		if a.at == 0 || due < a.at {
			a.timer.Reset(max(0, time.Duration(due-now)))
			a.at = due
		}
		select {
		case <-g.wake:
			return
		case <-a.timer.C:
			if a.at = 0; g.host.now().Mono >= due {
				return
			}
		}
	}
}

// end answers all callers that still wait, even after a panic. A fault in one group
// must not end the process or other groups.
func (g *Group) end() {
	if p := recover(); p != nil {
		g.err = fmt.Errorf("cluster: group %s: panic: %v", g.cfg.Name, p)
		g.logger.Error("replica panicked", "err", g.err, "stack", string(debug.Stack()))
	}
	g.host.remove(replicaKey{g.cfg.Group, g.cfg.ID}, g)
	g.leader.Store(0)
	g.led.Store(false)
	g.survives(func() {
		for _, m := range g.replica.Farewell() {
			g.host.send(g.places.of(m.GetTo()), g.envelope(m), m)
		}
	})
	// After a panic the machine may panic again. By then the first attempt has told
	// the machine that it does not lead, so the second one answers the proposers.
	if !g.survives(g.replica.Stop) {
		g.survives(g.replica.Stop)
	}
	g.drain()
	past, fenced := errors.AsType[*PastError](g.err)
	if fenced && g.cfg.OnPast != nil {
		g.cfg.OnPast(past)
	}
	g.mu.Lock()
	close(g.done)
	rest := g.mu.inbox
	g.mu.inbox = inbox{}
	g.mu.Unlock()
	g.release(rest.proposals)
	for _, p := range rest.proposals {
		p.finish(ErrStopped)
	}
	for _, s := range rest.snapshots {
		_ = s.in.Abort()
	}
	g.forgetInterrupted()
	if g.err != nil {
		level := slog.LevelError
		if fenced {
			level = slog.LevelWarn // it usually returns by itself
		}
		g.logger.Log(context.Background(), level, "replica stopped", "err", g.err)
		if g.cfg.OnFail != nil {
			g.cfg.OnFail(g.err)
		}
	}
}

// survives runs f and reports whether it did not panic.
func (g *Group) survives(f func()) (ok bool) {
	defer func() {
		if p := recover(); p != nil {
			g.err = errors.Join(g.err, fmt.Errorf("cluster: group %s: panic while stopping: %v", g.cfg.Name, p))
		}
	}()
	f()
	return true
}

func (g *Group) envelope(m *pb.Message) Envelope {
	return Envelope{Group: g.cfg.Group, Epoch: g.cfg.Epoch, From: g.cfg.ID, To: m.GetTo(), Incarnation: g.host.opts.Incarnation}
}

// publish makes role and term visible to other goroutines.
func (g *Group) publish() {
	r := g.replica
	if r.current && !g.caughtUp.Load() {
		g.caughtUp.Store(true)
	}
	if g.leader.Load() != r.leader || g.term.Load() != r.term {
		if r.leader == 0 {
			g.logger.Info("no leader", "term", r.term, "role", r.role.String())
		} else {
			g.logger.Info("leader", "leader", r.leader, "term", r.term, "role", r.role.String())
		}
		g.leader.Store(r.leader)
		g.term.Store(r.term)
		if g.cfg.OnLeader != nil {
			g.cfg.OnLeader(g.places.of(r.leader), r.term, r.leader == g.cfg.ID)
		}
	}
	if r.role != raft.StateLeader {
		for _, f := range g.onFollow {
			f()
		}
		g.onFollow = nil
	}
	if voters := r.Voters(); !slices.Equal(voters, g.Voters()) {
		changed := voters // on the heap only now, and not in each turn
		g.voters.Store(&changed)
		if g.cfg.OnVoters != nil {
			g.cfg.OnVoters()
		}
	}
	if learns := slices.Contains(r.confState.GetLearners(), g.cfg.ID); learns != g.learns.Load() {
		g.learns.Store(learns)
		if g.cfg.OnVoters != nil {
			g.cfg.OnVoters()
		}
	}
	if r.members.gate.Revision != 0 && !g.gated.Load() {
		g.gated.Store(true)
	}
	if held := r.reportsHeld(); held != g.held.Load() {
		g.held.Store(held)
		if held {
			g.logger.Warn("the group confirms nothing: a majority of its standby site does not answer, or does not store")
		} else {
			g.logger.Info("this replica does not wait for the standby site any more")
		}
	}
	if quiet := r.Quiet(); quiet != g.quiet.Load() {
		g.quiet.Store(quiet)
		g.logger.Debug("activity changed", "quiet", quiet, "term", r.term, "role", r.role.String(), "applied", r.applied)
		if !quiet && g.ticking.CompareAndSwap(false, true) {
			g.host.arrive(g)
		}
	}
}

// tick returns false when the group wants no more ticks. Host.arrive then puts it
// back on the ticker's list. Only the host's ticker calls tick.
func (g *Group) tick(now int64) bool {
	if now >= g.nextTick {
		g.nextTick = now + int64(g.cfg.Tick)
		if !g.post(func(in *inbox) { in.ticks++ }) {
			return false
		}
	}
	if !g.quiet.Load() {
		return true
	}
	g.ticking.Store(false)
	// The replica may have been woken meanwhile. Then either this call or publish keeps it on the list.
	return !g.quiet.Load() && g.ticking.CompareAndSwap(false, true)
}

// watch tells a quiet replica which servers are silent. Only the host's ticker calls
// it.
func (g *Group) watch(silence func(server uint64, asks bool) int64) {
	if !g.quiet.Load() {
		return
	}
	leader := g.leader.Load()
	for replica, server := range g.places.all() {
		leads, patience := leader == g.cfg.ID, g.cfg.electionTimeout()
		if !leads {
			patience += patience / 2 // the average time that a follower waits for heartbeats
		}
		if replica == g.cfg.ID || !leads && leader != replica || silence(server, leads) < patience {
			continue
		}
		g.Silent(server)
	}
}

// patience returns after how long the host must tell the group that a server is
// silent.
func (g *Group) patience() int64 {
	if !g.cfg.mayBeQuiet() {
		return math.MaxInt64
	}
	return g.cfg.electionTimeout()
}

func (g *Group) receive(server uint64, e Envelope, m *pb.Message, a Arrival) {
	// Snapshots arrive by receiveSnapshot. Raft must not see one without its body.
	if e.Epoch != g.cfg.Epoch || e.To != g.cfg.ID || m.GetType() == pb.MsgSnap || !g.cfg.takes(m) {
		return
	}
	if m.GetType() > MsgHollow && g.places.of(e.From) != server {
		return // a standby must be where the group knows it to be
	}
	g.places.heard(e.From, server)
	g.mu.Lock()
	if len(g.mu.messages) < inboxMessages {
		g.mu.messages = append(g.mu.messages, received{m, a.Release})
	}
	g.mu.Unlock()
	if a.Lone && weight(m) <= inlineBytes {
		g.runInline(m.GetType() != pb.MsgAppResp) // further answers must not wait for the leader's disk
		return
	}
	g.signal()
}

func (g *Group) peerDown(server uint64) {
	g.post(func(in *inbox) {
		if !slices.Contains(in.down, server) {
			in.down = append(in.down, server)
		}
	})
}
