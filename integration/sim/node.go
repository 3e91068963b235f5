package sim

import (
	"errors"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/clustertest"
	"github.com/perdure/perdure/server/service"
)

const (
	group         = 7
	electionTicks = 10
)

// node is one server with one replica. It has a disk, and a process while it runs.
type node struct {
	w    *world
	id   uint64
	seat uint64 // its place in the group, by the id of the first replica there
	// replicaID is the id of the replica that runs here, or ran last.
	replicaID uint64
	mem       *clustertest.MemLog

	up      bool
	fenced  bool   // it may have forgotten something, and waits for a new replica id
	allowed bool   // the durability mode allows that loss
	joining bool   // its replica is new, and has no vote yet
	leaving bool   // the group shall not have its seat any more
	told    uint64 // the last revision whose seats its replica was told
	late    bool   // it is not a founder of the present epoch
	left    bool   // it has left the group
	reader  bool   // it is a read replica
	asked   uint64 // number of its last request for a new replica id
	owed    uint64 // the last entry that was committed then
	life    uint64 // incarnation, rising
	born    int64
	*process

	skew, frozen int64 // offset of its wall clock; if not 0, the time at which it stands still
	slow         int64 // additional time that the disk takes
	slowUntil    int64
	frozenUntil  int64 // until then the process does not run
	thawing      []func()
	doom         doom
	upgrade      int64       // when its process changes to this version
	suffix       []*pb.Entry // of the mutant KeepSuffix
}

// process is the state that a crash destroys.
type process struct {
	log     *diskLog
	svc     *service.Core
	replica *cluster.Replica
	eff     cluster.Effects
	in      inbox
	awake   bool // a turn is due
	turning bool
	writing bool  // the append worker is busy
	alarm   int64 // when a turn is due because of the replica's deadline
	receive int   // snapshots that are being received; at most one
	spinAt  int64 // when turns began to follow each other without a pause
	spins   int
	leads   uint64 // the term in which it leads, 0 for none
	nonces  uint64 // of attachments
	readers uint64 // numbers the readers that asked
	waiting int    // readers without an answer

	checkpoints   bool // a checkpoint is due
	knowsAdoption bool // whether its version does

	suspended int64 // since when it leads a suspended cluster; 0 if it does not

	signs []sign // of life, by node
	quiet bool   // whether the replica was quiet at the last check
}

// newNode returns the next node, with an empty disk. Its replica is the first one in a new
// seat.
func newNode(w *world) *node {
	n := &node{w: w, id: uint64(len(w.all)) + 1}
	w.all = append(w.all, n)
	n.sit()
	if w.setup.skew > 0 {
		n.skew = w.draw(2*w.setup.skew) - w.setup.skew
	}
	return n
}

// sit gives the node a new seat, as the realm does.
func (n *node) sit() {
	n.w.seats++
	n.seat, n.replicaID = n.w.seats, n.w.seats
	n.w.homes[n.seat] = n.id
}

// now reads the clocks of the process.
func (n *node) now() cluster.Now { return cluster.Now{Mono: n.w.now - n.born + 1, Wall: n.wall()} }

func (n *node) wall() int64 {
	now := wallStart + n.w.now + n.skew
	if n.frozen != 0 {
		now = n.frozen
	}
	if n.w.healed && n.w.allDue != 0 { // a clock that was set back would hold messages for years
		return max(now, n.w.allDue)
	}
	return now
}

const wallStart = int64(1_790_000_000) * second

// start starts the process, unless its copy may have forgotten something.
func (n *node) start() {
	w := n.w
	if err := n.mem.MayHaveForgotten(); err != nil && w.opts.Mutant != RejoinOld && w.opts.Mutant != ReuseReplica {
		w.judge.Failf("a copy that may have forgotten is started: %v", err)
	}
	if w.opts.Mutant == KeepSuffix {
		n.revive()
	}
	n.life++
	w.homes[n.replicaID] = n.id
	n.born = w.now
	svc := service.New()
	n.process = &process{svc: svc, knowsAdoption: w.now >= n.upgrade}
	n.log = newDiskLog(n, n.mem)
	w.work.equip(n)
	m := newMachine(n, svc)
	opts := cluster.Options{
		Group: group, Epoch: w.epoch, ID: n.replicaID, Rank: int(n.id) - 1, Tick: w.setup.tick, HeartbeatTicks: 2, ElectionTicks: electionTicks,
		Beat: time.Duration(beatEvery), Gather: cluster.Gather, Wary: 2 * electionTicks * w.setup.tick, Seed: w.opts.Seed ^ n.life<<32,
	}
	m.loads = true
	replica, err := cluster.NewReplica(opts, n.log, m, leading{svc, n}, n.now())
	if err != nil {
		w.judge.Failf("replica %d does not start: %w", n.id, err)
		return
	}
	if w.setup.keepLittle {
		replica.SetRetention(cluster.Retention{Leader: 24 << 10, Follower: 8 << 10, Grain: 2 << 10, Unheard: 300e6})
	}
	if w.opts.Mutant == VoteEarly || w.opts.Mutant == PromoteEarly {
		replica.SetHaste(cluster.Haste{VoteAtOnce: w.opts.Mutant == VoteEarly, SkipCatchingUp: w.opts.Mutant == PromoteEarly})
	}
	n.replica = replica
	n.up = true
	if w.target != nil {
		n.tell(w.revision, w.target)
	}
	w.note(n.id, "start", n.life, w.judge.AppliedBy(n.replicaID), 0)
	n.scheduleTick()
	n.scheduleBeat()
	n.kick()
}

// alive wraps f. The wrapper does nothing after the process has ended. While the
// process is frozen, it waits for its turn.
func (n *node) alive(f func()) func() {
	life := n.life
	run := func() {
		if n.up && n.life == life {
			f()
		}
	}
	return func() {
		if n.w.now >= n.frozenUntil && len(n.thawing) == 0 {
			run()
			return
		}
		n.thawing = append(n.thawing, run)
		if len(n.thawing) == 1 {
			n.w.after(max(0, n.frozenUntil-n.w.now), n.thaw)
		}
	}
}

// thaw runs the functions that have waited while the process was frozen, in order.
func (n *node) thaw() {
	if n.w.now < n.frozenUntil {
		n.w.after(n.frozenUntil-n.w.now, n.thaw)
		return
	}
	missed := n.thawing
	n.thawing = nil
	for _, run := range missed {
		run()
	}
}

func (n *node) after(d int64, f func()) { n.w.after(d, n.alive(f)) }

func (n *node) scheduleTick() {
	n.after(int64(n.w.setup.tick), func() {
		if !n.replica.Quiet() {
			n.in.ticks++
			n.kick()
		}
		n.watch()
		n.scheduleTick()
	})
}

// end ends the process. how returns what remains on its disk.
func (n *node) end(what string, how func() *clustertest.MemLog) {
	w := n.w
	w.note(n.id, what, uint64(n.mem.Queued()), uint64(n.mem.Unsynced()), 0)
	wasLeader := n.leads != 0
	if wasLeader && n.quiet {
		w.seen.hit(QuietLeaderLost)
	}
	n.up = false
	n.mem = how()
	n.forgetHolds()
	if w.leaderOf() == n || wasLeader {
		w.seen.hit(LeaderCrashed)
	}
	if err := n.mem.MayHaveForgotten(); err != nil && !n.left {
		n.fenced, n.allowed = true, true
		w.seen.hit(FenceSeen)
		if !errors.Is(err, cluster.ErrMayHaveForgotten) {
			w.judge.Failf("replica %d is fenced by another error: %v", n.id, err)
		}
		if w.opts.Mutant == RejoinOld {
			n.rejoin()
		} else {
			n.askToReturn()
		}
	}
	// Usually the other nodes see the connection end.
	for _, o := range w.everyone() {
		if o.up && !w.cut(n.id, o.id) && w.chance(0.8) {
			o.after(w.draw(3*ms), func() { o.post(func(in *inbox) { in.down = append(in.down, n.id) }) })
		}
	}
	w.serverGone(n)
}

// forgetHolds records that the subscriptions of this process hold nothing any more.
func (n *node) forgetHolds() {
	for _, l := range slices.Clone(n.w.links) {
		if l.node == n {
			n.w.left(l)
		}
	}
}

// serving returns the leader, if the cluster takes clients.
func (w *world) serving() *node {
	if w.saved != nil {
		return nil
	}
	return w.leaderOf()
}

// leaderOf returns the node that believes to lead in the highest term.
func (w *world) leaderOf() (leader *node) {
	for _, n := range w.nodes {
		if n.up && n.leads != 0 && (leader == nil || n.leads > leader.leads) {
			leader = n
		}
	}
	return leader
}
