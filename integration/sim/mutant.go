package sim

import (
	"math/rand/v2"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/clustertest"
	"github.com/perdure/perdure/store"
)

// Mutant is a bug that is planted in the simulator's own wrappers around a log or a
// machine. Tests check that the simulation finds it.
type Mutant string

// The bugs that can be planted.
const (
	NoMutant       Mutant = ""
	AckUnstored    Mutant = "ack-unstored"    // a write is confirmed before it is stored
	ForgetHard     Mutant = "forget-hard"     // a restart loses term and vote
	ApplyTwice     Mutant = "apply-twice"     // the first entry after a restart is applied twice
	DropPending    Mutant = "drop-pending"    // a snapshot lacks a pending set, so all messages count as acknowledged
	DropSessions   Mutant = "drop-sessions"   // a snapshot lacks the publisher sessions
	MapOrder       Mutant = "map-order"       // commands of an entry are applied in the order of a map
	KeepSuffix     Mutant = "keep-suffix"     // overwritten entries return after a restart
	CollectPending Mutant = "collect-pending" // entries are deleted although a message in them is pending
	LocalClock     Mutant = "local-clock"     // applying uses the replica's own clock
	CompactFar     Mutant = "compact-far"     // a checkpoint lacks the state that belongs to it
	ConfirmEarly   Mutant = "confirm-early"   // a settlement is confirmed before it is applied
	SecondSession  Mutant = "second-session"  // a publisher resends a batch with an unknown outcome under a new session
	LoseRelease    Mutant = "lose-release"    // a message that was given back is forgotten
	RejoinOld      Mutant = "rejoin-old"      // a replica that may have lost data restarts as if nothing had happened
	UnknownRefused Mutant = "unknown-refused" // an unknown outcome is reported as a refusal
	DeafQuiet      Mutant = "deaf-quiet"      // a quiet replica is not told that a server is down or silent
	EchoHears      Mutant = "echo-hears"      // an answer counts as proof that the connection from the other side works, too
	AdoptUnasked   Mutant = "adopt-unasked"   // a durable is adopted although a server does not know the command
	VoteEarly      Mutant = "vote-early"      // a new replica has a vote from the start
	PromoteEarly   Mutant = "promote-early"   // a new replica gets its vote before it has caught up
	ReuseReplica   Mutant = "reuse-replica"   // a new replica starts under the id of the lost one
	LeastSource    Mutant = "least-source"    // an epoch begins with the least advanced log
	HideResize     Mutant = "hide-resize"     // package repairplan is not told that the cluster gets other services
	OldMessages    Mutant = "old-messages"    // a replica accepts messages for the one before it
	OldAck         Mutant = "old-ack"         // a subscriber acknowledges messages of an earlier epoch
	ReadLocally    Mutant = "read-locally"    // a replica confirms reads without asking the leader
	HollowPending  Mutant = "hollow-pending"  // compaction empties a message that is pending
)

// The bugs that can be planted in the workload Kinds.
const (
	ForgetKey       Mutant = "forget-key"       // the leader overlooks the key of a message
	SkipReplayed    Mutant = "skip-replayed"    // a replay with a matcher skips a batch
	LoseLetter      Mutant = "lose-letter"      // a failed message is removed without its dead letter
	LaxTransaction  Mutant = "lax-transaction"  // a transaction may acknowledge messages that are not pending
	KeyOfSession    Mutant = "key-of-session"   // a publish key counts only within its session
	WatchBehind     Mutant = "watch-behind"     // a watcher continues at an earlier position
	StaleGet        Mutant = "stale-get"        // a replica reads the map without asking the leader
	ForgetHeld      Mutant = "forget-held"      // a holder that returns names no messages
	DropInterrupted Mutant = "drop-interrupted" // an interrupted stream loses its messages at once
	ShortLease      Mutant = "short-lease"      // a lease has only a part of its time
	LoseExtension   Mutant = "lose-extension"   // the extension of a lease is confirmed, and has no effect
	HastyLapse      Mutant = "hasty-lapse"      // a message gets its next holder before the log has the end of its lease
	PassWithheld    Mutant = "pass-withheld"    // a new leader at once hands out the messages behind those that it withholds
)

// The bugs that can be planted in the workload Queues.
const (
	LowerFirst Mutant = "lower-first" // a message of the second level from the top goes before one of the highest
	ExpireHeld Mutant = "expire-held" // an expired message becomes a dead letter although a subscriber has it
)

// The bugs that can be planted in the workload Groups.
const (
	NoFence  Mutant = "no-fence"  // the token of a write is not compared
	AnyGroup Mutant = "any-group" // unfinished jobs go to any group
)

// The bugs that can be planted in the workload Defaults.
const (
	DefaultOldest Mutant = "default-oldest" // a limit without a discard drops the oldest messages
	DefaultShared Mutant = "default-shared" // the maps of a store share their values
	DefaultDelete Mutant = "default-delete" // a durable without dead_letter deletes its failed messages
)

// The bugs that can be planted in the workload Links.
const (
	NoPosition   Mutant = "no-position"   // the destination keeps no position, so only the source's settlements prevent repeats
	OtherLineage Mutant = "other-lineage" // a position counts in another lineage of the source too
	NoOrigin     Mutant = "no-origin"     // the destination does not recognize a message that its source has under a new id
)

// The bugs that can be planted in the workload Sites.
const (
	NoGate          Mutant = "no-gate"          // a leader does not wait for the standbys
	NoFork          Mutant = "no-fork"          // a promoted site continues the ids and tokens of the old one
	PromoteMinority Mutant = "promote-minority" // one server's pledge counts as a majority
)

var kindsMutants = []Mutant{
	ForgetKey, SkipReplayed, LoseLetter, LaxTransaction, KeyOfSession, WatchBehind, StaleGet, ForgetHeld, DropInterrupted, ShortLease, LoseExtension, HastyLapse,
	PassWithheld,
}

var defaultsMutants = []Mutant{DefaultOldest, DefaultShared, DefaultDelete}

// Workload returns the workload that finds the bug.
func (m Mutant) Workload() Workload {
	if slices.Contains(defaultsMutants, m) {
		return Defaults
	}
	if slices.Contains(kindsMutants, m) {
		return Kinds
	}
	if m == LowerFirst || m == ExpireHeld {
		return Queues
	}
	if m == NoFence || m == AnyGroup {
		return Groups
	}
	if m == NoPosition || m == OtherLineage || m == NoOrigin {
		return Links
	}
	if m == NoGate || m == NoFork || m == PromoteMinority {
		return Sites
	}
	return Streams
}

// Mutants lists all bugs that can be planted.
func Mutants() []Mutant {
	return slices.Concat([]Mutant{
		AckUnstored, ForgetHard, ApplyTwice, DropPending, DropSessions, MapOrder, KeepSuffix, CollectPending, LocalClock,
		CompactFar, ConfirmEarly, SecondSession, LoseRelease, RejoinOld, UnknownRefused, DeafQuiet, EchoHears, AdoptUnasked, VoteEarly, PromoteEarly, ReuseReplica,
		LeastSource, HideResize, OldMessages, OldAck, ReadLocally, HollowPending,
		LowerFirst, ExpireHeld, NoFence, AnyGroup, NoPosition, OtherLineage, NoOrigin, NoGate, NoFork, PromoteMinority,
	}, kindsMutants, defaultsMutants)
}

// mutate applies the planted bug to a write.
func (l *diskLog) mutate(w cluster.Write, done func(bool)) (cluster.Write, func(bool)) {
	switch l.n.w.opts.Mutant {
	case AckUnstored:
		done(true)
		return w, nil
	case ForgetHard:
		// This has the same effect as losing it at the restart.
		if h := w.HardState; !raft.IsEmptyHardState(h) {
			w.HardState = &pb.HardState{Term: new(uint64(0)), Vote: new(uint64(0)), Commit: h.Commit}
		}
	case KeepSuffix:
		l.keepSuffix(w)
	}
	return w, done
}

// keepSuffix keeps the entries that an overwrite removes.
func (l *diskLog) keepSuffix(w cluster.Write) {
	if len(w.Entries) == 0 {
		return
	}
	end := w.Entries[len(w.Entries)-1].GetIndex() + 1
	last, _ := l.LastIndex() // a MemLog returns no error here
	if w.Install != nil || end > last {
		return
	}
	removed, _ := l.Entries(end, last+1, 1<<40)
	older := slices.DeleteFunc(l.n.suffix, func(e *pb.Entry) bool { return e.GetIndex() <= last })
	l.n.suffix = append(slices.Clone(removed), older...)
}

// revive restores overwritten entries at a restart, unless others have replaced them
// since.
func (n *node) revive() {
	last, _ := n.mem.LastIndex() // a MemLog returns no error here
	back := slices.DeleteFunc(n.suffix, func(e *pb.Entry) bool { return e.GetIndex() <= last })
	n.suffix = nil
	if len(back) == 0 || back[0].GetIndex() != last+1 {
		return
	}
	term, _ := n.mem.Term(last)
	var entries []*pb.Entry
	for _, e := range back {
		entries = append(entries, &pb.Entry{Index: e.Index, Term: new(max(term, e.GetTerm())), Type: e.Type, Data: e.Data})
	}
	n.mem.Append(cluster.Write{Entries: entries}, nil)
	n.mem.Flush()
}

// rejoin starts a replica that may have forgotten something.
func (n *node) rejoin() {
	n.fenced = false
	if n.w.setup.mode == clustertest.Memory {
		var ids []uint64
		for _, o := range n.w.nodes {
			ids = append(ids, o.id)
		}
		n.mem = clustertest.NewMemLog(clustertest.Memory, n.replicaID, ids)
	}
}

// mutateCheckpoint applies the planted bug to a checkpoint.
func (l *diskLog) mutateCheckpoint(c cluster.Checkpoint) cluster.Checkpoint {
	switch l.n.w.opts.Mutant {
	case CollectPending:
		c.Dead = []cluster.Range{{Lo: 1, Hi: c.First}}
	case CompactFar:
		if l.n.w.chance(0.1) && len(c.Pages) > 1 {
			c.Pages = c.Pages[:len(c.Pages)-1]
		}
	}
	return c
}

// The kinds of pages, as package store writes them.
const (
	pagePending = 4
	pageSession = 7
)

// lost reports whether the planted bug removes a page from a snapshot.
func (w *world) lost(key []byte) bool {
	switch w.opts.Mutant {
	case DropPending:
		return key[0] == pagePending
	case DropSessions:
		return key[0] == pageSession
	default:
		return false
	}
}

// apply applies an entry, with the planted bug.
func (m *machine) apply(e cluster.Entry, out []store.Result) ([]store.Result, error) {
	fresh := m.fresh
	m.fresh = m.fresh && len(e.Commands) == 0
	switch m.n.w.opts.Mutant {
	case ApplyTwice:
		if fresh && m.restarted && len(e.Commands) > 0 {
			return m.applyTwice(e, out)
		}
	case MapOrder:
		if len(e.Commands) > 1 {
			return m.applyMixed(e, out)
		}
	case LowerFirst:
		e.Commands = m.n.w.fewerLevels(e.Commands)
	case LocalClock:
		e.Stamp = max(e.Stamp, m.n.now().Wall)
	}
	return m.Core.Apply(e, out)
}

func (m *machine) applyTwice(e cluster.Entry, out []store.Result) ([]store.Result, error) {
	n := len(e.Commands)
	e.Commands = append(append([][]byte{}, e.Commands...), e.Commands...)
	e.Offsets = append(append([]uint32{}, e.Offsets...), e.Offsets...)
	from := len(out)
	out, err := m.Core.Apply(e, out)
	if err != nil {
		return out, err
	}
	return out[:from+n], nil
}

// applyMixed applies the commands of an entry in an order that differs between
// replicas.
func (m *machine) applyMixed(e cluster.Entry, out []store.Result) ([]store.Result, error) {
	order := rand.New(rand.NewPCG(e.Index, m.n.id)).Perm(len(e.Commands))
	mixed := e
	mixed.Commands, mixed.Offsets = nil, nil
	for _, i := range order {
		mixed.Commands = append(mixed.Commands, e.Commands[i])
		mixed.Offsets = append(mixed.Offsets, e.Offsets[i])
	}
	results, err := m.Core.Apply(mixed, nil)
	if err != nil {
		return out, err
	}
	from := len(out)
	out = append(out, results...)
	for k, i := range order {
		out[from+i] = results[k]
	}
	return out, nil
}
