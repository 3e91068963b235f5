package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/perdure/perdure/internal/fifo"
)

// Proposal asks for a command to be replicated.
type Proposal struct {
	// Command is replicated, followed by Body. The two parts save a caller that
	// received Body from elsewhere a copy. Both belong to the replica until Done or
	// Release has run.
	Command, Body []byte
	// Memory, if not nil, ends with Body. The replica may overwrite the bytes before
	// Body. If there are at least EntryFront bytes and the length of Command, it can
	// build the entry around Body without copying it.
	Memory []byte
	// Release, if not nil, runs when the replica no longer needs Body and Memory. It
	// runs at most once, in a turn of the group and before Done. It must not block.
	Release func()
	// Term, if not 0, is the term in which the command was decided. The replica
	// refuses the command in any other term, so a deposed leader cannot act.
	Term uint64
	// Check, if not nil, runs in the turn that gives the command its place in the log. An error
	// means that the command was decided by a state that is gone. The replica then refuses it with that error.
	Check func() error
	// Done, if not nil, runs once in a turn of the group and must not block. Its
	// error is ErrNotLeader or ErrStopped if nothing happened, and ErrUnknownOutcome
	// if the command may still be carried out.
	Done Waiter

	admitted bool // the group counts it, with room bytes
	room     int
}

// giveBack returns the memory of Body to its owner.
func (p *Proposal) giveBack() {
	if p.Release != nil {
		p.Release()
	}
	p.Body, p.Memory, p.Release = nil, nil, nil
}

func (p *Proposal) size() int { return len(p.Command) + len(p.Body) }

// Effects is the work that a replica wants done. Order matters in two places only.
// Writes are carried out in order. The responses of a write leave only after the write
// is as durable as the log promises. Everything else may be done at once.
type Effects struct {
	Writes    []StorageWrite
	Messages  []*pb.Message
	Snapshots []SnapshotSend
}

// StorageWrite is a write of the log, with the messages that may leave after it.
type StorageWrite struct {
	Write     Write
	responses []*pb.Message
}

// SnapshotSend is a snapshot to be streamed to another replica.
type SnapshotSend struct {
	Message *pb.Message
	Capture Capture
	// Live are the entries at or below the snapshot that messages need.
	Live []Range
}

// Replica is one member of a group: Raft and the state machine, without a
// goroutine, clock, random source or socket. Inputs are the methods Tick, Step,
// Propose, Stored and so on; Advance turns their consequences into Effects. The
// shell ([Group]) or the simulator carries out the effects and feeds back the
// results. Only one goroutine at a time may use a replica.
//
// Invariants:
//
//  1. no message that promises an entry, a vote or a term leaves before the
//     write that holds it is done (Raft's AsyncStorageWrites);
//  2. a proposer gets a result only from applying its entry at its own index, in
//     the term in which this replica led;
//  3. a leader seals nothing before it has applied the first entry of its own
//     term, so it knows everything that earlier leaders promised;
//  4. the first index rises to at most the checkpoint's applied index plus one.
type Replica struct {
	opts    Options
	log     Log
	machine State
	applier applier
	leading Leading
	rn      *raft.RawNode
	rand    *rand.Rand
	timings *Timings         // nil without a group
	release func([]Proposal) // gets proposals before their answers: see Group.release

	term   uint64
	role   raft.StateType
	leader uint64 // replica id, 0 if unknown

	queue       fifo.Queue[Proposal] // not answered yet
	inEntries   int                  // of queue's first: those in sealed and held
	unsealed    int                  // bytes of the others, with their headers
	sealed      fifo.Queue[sealed]   // sealed in sealedTerm
	sealedTerm  uint64
	held        held
	uncommitted int // bytes sealed and not applied
	led         bool
	commands    [][]byte // scratch

	applied   uint64
	appliedT  uint64 // term of applied
	stamp     int64  // of the last entry applied or sealed
	sealMono  int64  // when stamp was given, 0 before the first of a term
	unlogged  unlogged
	confState *pb.ConfState
	open      opened

	members      membership // of the applied state
	readmissions []readmission
	target       []uint64 // seats with a vote that the group shall have; nil: those that it has
	readerSeats  []uint64 // seats of read replicas that it shall have
	revision     uint64   // of target
	resizes      bool     // it has others
	changed      int64    // Mono at which a change of the configuration was proposed; 0 if none is on its way
	haste        Haste
	gate         gatekeeper
	recent       recent
	urge         urge
	seated       bool // members has changed since the shell looked

	now        Now // of the last input
	edges      edges
	heard      map[uint64]int64 // replica id -> Mono of its last message of our term
	echoed     map[uint64]int64 // replica id -> Mono at which the newest heartbeat that it answered was sent
	echo       echo             // of a follower
	gone       map[uint64]bool  // replica id -> its process has ended and it was not heard since
	since      int64            // Mono at which this replica began to lead
	still      map[uint64]standstill
	looked     int64 // Mono at which strands last examined the voters
	election   election
	formed     bool // the log is not empty
	born       int64
	followers  followers
	site       site
	quiescence quiescence
	past       past
	loans      loans
	trimmed    uint64 // edges.total when the log was last trimmed
	borrows    bool   // Log.Trim said that entries may be Lent
	incoming   Receiver
	installs   bool // a snapshot is being installed: the log has another state than the machine
	repairing  bool // Raft asks for a snapshot next, in place of an entry that is being repaired
	failed     error
	toApply    []*pb.Entry
	toStep     []*pb.Message
	stored     uint64        // the last term that is on disk
	votes      []*pb.Message // that came before the term of this candidate was on disk
	readers    []reader
	contact    int64  // Mono of the last message of a leader that this replica followed; 0 if there was none
	current    bool   // it has caught up once; see replica_caughtup.go
	told       uint64 // commit index in the last append of a leader; nothingTold if none came since the start or a snapshot
}

// sealed describes the content of an entry.
type sealed struct {
	proposals int
	internal  int // commands of the machine's own, first in the entry
	bytes     int
	mono      int64  // at which it was sealed
	release   func() // of the proposal in whose memory the entry lies; nil for others, and once Raft has copied it
}

// NewReplica returns a replica on log, with the state of the log's last
// checkpoint loaded into machine. It campaigns in the order of ranks.
func NewReplica[R any](opts Options, log Log, machine Machine[R], leading Leading, now Now) (*Replica, error) {
	return newReplica(opts, log, applierOf(machine), leading, now)
}

func newReplica(opts Options, log Log, machine applier, leading Leading, now Now) (_ *Replica, err error) {
	defer func() {
		// A log that Raft or the machine cannot make sense of must not end the process.
		if p := recover(); p != nil {
			err = fmt.Errorf("cluster: group %d: panic while starting: %v", opts.Group, p)
		}
	}()
	if err := opts.Validate(); err != nil {
		return nil, err
	}
	hs, cs, err := log.InitialState()
	if err != nil {
		return nil, fmt.Errorf("cluster: group %d: initial state: %w", opts.Group, err)
	}
	r := &Replica{
		opts: opts, log: log, borrows: log.Trim(0), machine: machine.state(), applier: machine, leading: leading, confState: cs,
		rand: rand.New(rand.NewPCG(opts.Seed, opts.ID)), heard: map[uint64]int64{}, echoed: map[uint64]int64{}, gone: map[uint64]bool{}, still: map[uint64]standstill{}, born: now.Mono, told: nothingTold,
		edges: edges{keep: defaultRetention()}, release: func([]Proposal) {},
	}
	if err := r.load(); err != nil {
		return nil, err
	}
	last, err := log.LastIndex()
	if err != nil {
		return nil, fmt.Errorf("cluster: group %d: last index: %w", opts.Group, err)
	}
	if !r.members.knows(cs) {
		return nil, fmt.Errorf("%w: group %d replica %d: an earlier version ran it, and forgot which replicas were replaced", ErrMayHaveForgotten, opts.Group, opts.ID)
	}
	if r.applied > last {
		return nil, fmt.Errorf("%w: group %d applied %d, its log ends at %d", ErrMayHaveForgotten, opts.Group, r.applied, last)
	}
	if hs.GetCommit() > last {
		return nil, fmt.Errorf("%w: group %d knows entry %d to be committed, its log ends at %d", ErrMayHaveForgotten, opts.Group, hs.GetCommit(), last)
	}
	if era := EraOf(hs.GetTerm()); era > opts.Era && !opts.Alone {
		return nil, fmt.Errorf("cluster: group %d: replica %d has reached era %d, and cannot run in era %d", opts.Group, opts.ID, era, opts.Era)
	}
	r.formed = last > 0
	r.term, r.stored = hs.GetTerm(), hs.GetTerm()
	if err := r.recallPromises(last); err != nil {
		return nil, err
	}
	r.rn, err = raft.NewRawNode(&raft.Config{
		ID: opts.ID, ElectionTick: opts.ElectionTicks, HeartbeatTick: opts.HeartbeatTicks,
		Storage: storage{log, r}, Applied: r.applied, AsyncStorageWrites: true,
		MaxSizePerMsg: maxMessage, MaxCommittedSizePerReady: maxApply,
		MaxUncommittedEntriesSize: maxUncommitted, MaxInflightMsgs: maxInflightMessages, MaxInflightBytes: maxInflight,
		CheckQuorum: true, PreVote: true, DisableProposalForwarding: true, StepDownOnRemoval: true,
		Logger: opts.raftLogger(),
	})
	if err != nil {
		return nil, fmt.Errorf("cluster: group %d: %w", opts.Group, err)
	}
	r.scheduleCampaign(now, 0, 10)
	return r, nil
}

// load fills the machine from the log's last checkpoint.
func (r *Replica) load() error {
	r.machine.Reset()
	r.appliedT, r.stamp, r.members, r.seated = 0, 0, membership{}, true
	applied, err := r.log.Pages(func(key, value []byte) error {
		switch {
		case bytes.Equal(key, memberPage):
			return r.members.decode(value)
		case bytes.Equal(key, gatePage):
			r.gate.logged = true
			return r.members.gate.decode(value)
		case CorePage(key):
			return r.loadCore(value)
		}
		return r.machine.LoadPage(key, value)
	})
	if err == nil {
		err = r.machine.Loaded(applied)
	}
	if err != nil {
		return fmt.Errorf("cluster: group %d: load state: %w", r.opts.Group, err)
	}
	r.applied = applied
	first, err := r.log.FirstIndex()
	if err != nil {
		return fmt.Errorf("cluster: group %d: first index: %w", r.opts.Group, err)
	}
	r.edges = edges{first: first, checkpoint: applied, loaded: applied, stamp: r.stamp, keep: r.edges.keep}
	return nil
}

// storage is the log as Raft reads it. Its snapshot is the applied state, and all
// applied entries count as committed.
type storage struct {
	Log
	r *Replica
}

// InitialState raises the commit index to at least the applied index. A checkpoint
// may be written before the hard state that records its last entries as committed,
// and only the checkpoint may survive a crash.
func (s storage) InitialState() (*pb.HardState, *pb.ConfState, error) {
	hs, cs, err := s.Log.InitialState()
	if s.r.opts.Alone {
		cs = &pb.ConfState{Voters: []uint64{s.r.opts.ID}}
	}
	if err != nil || hs.GetCommit() >= s.r.applied {
		return hs, cs, err
	}
	return &pb.HardState{Term: new(hs.GetTerm()), Vote: new(hs.GetVote()), Commit: new(s.r.applied)}, cs, nil
}

// Entries hides damage in applied entries from Raft, which would panic. Raft reads these only for a follower, and
// then asks for a snapshot instead. Raft gets no snapshot while the log repairs the entry, so it reads the entry again.
func (s storage) Entries(lo, hi, maxSize uint64) ([]*pb.Entry, error) {
	entries, err := s.Log.Entries(lo, hi, maxSize)
	if lo <= s.r.applied && errors.Is(err, ErrDamaged) {
		s.r.repairing = errors.Is(err, ErrRepairing)
		return nil, raft.ErrCompacted
	}
	return entries, err
}

func (s storage) Snapshot() (*pb.Snapshot, error) {
	r := s.r
	if r.applied == 0 || r.repairing {
		r.repairing = false
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	return &pb.Snapshot{Metadata: &pb.SnapshotMetadata{
		ConfState: r.confState, Index: new(r.applied), Term: new(r.appliedT),
	}}, nil
}

// Tick is called every Options.Tick. It need not be called while the replica is
// quiet.
func (r *Replica) Tick(now Now) {
	if r.quiescence.quiet {
		return
	}
	r.countIdle(now)
	r.forgetSilentLeader(now)
	r.trim(now)
	if r.beforeEra() || !r.formed && r.term == 0 && r.opts.Rank > 0 && now.Mono-r.born < int64(formationGrace) {
		return
	}
	if !r.awaitsDisks() {
		r.rn.Tick()
	}
}

// Step takes a message from another replica. It drops messages that Raft refuses.
func (r *Replica) Step(now Now, m *pb.Message) {
	if r.opts.ofEra(m) && !r.stepStandby(now, m) {
		r.step(now, m)
	}
}

// step takes one of Raft's own messages.
func (r *Replica) step(now Now, m *pb.Message) {
	if !r.examine(now, m) {
		return
	}
	r.keepContact(now)
	r.takeClock(m)
	// A replica that asks for votes, or is still in an earlier term, does not follow
	// this one.
	if m.GetTerm() == r.term {
		r.heard[m.GetFrom()] = now.Mono
		delete(r.gone, m.GetFrom())
		if m.GetFrom() == r.leader {
			r.hearLeader(now, m)
		}
	}
	if r.role == raft.StateLeader && (m.GetTerm() == r.term || m.GetType() == pb.MsgReadIndex) { // a read has no term
		r.followers.hear(m, now)
	}
	if !r.beforeEra() && r.members.retired(m.GetFrom()) {
		return
	}
	if !r.handleQuiet(now, m) {
		return
	}
	if m.GetType() == pb.MsgReadIndex && r.startsToLead() {
		return // the reader asks again
	}
	if m.GetType() == pb.MsgPreVote && r.storesTerm() {
		return // its promise would leave together with its vote, and end the term of the winner
	}
	r.noteLateVote(m)
	if m.GetType() == pb.MsgVoteResp && m.GetTerm() > r.stored {
		r.votes = append(r.votes, m)
		return
	}
	if m = r.throughGate(m); m != nil && !r.postpones(now, m) {
		_ = r.rn.Step(m) // Raft ignores stale messages; the sender expects no answer to them
		r.noteCaughtUp(m)
	}
}

// StepSnapshot takes a snapshot that was received in full.
func (r *Replica) StepSnapshot(now Now, m *pb.Message, received Receiver) {
	r.dropIncoming()
	r.incoming = received
	r.Step(now, m)
}

func (r *Replica) dropIncoming() {
	if r.incoming != nil {
		_ = r.incoming.Abort() // the next opening removes unreferenced generations
		r.incoming = nil
	}
}

// SnapshotSent reports the outcome of streaming a snapshot to a replica.
func (r *Replica) SnapshotSent(to uint64, err error) {
	r.wake()
	status := raft.SnapshotFinish
	if err != nil {
		status = raft.SnapshotFailure
	}
	r.rn.ReportSnapshot(to, status)
}

// Unreachable says that a message to a replica was dropped.
func (r *Replica) Unreachable(to uint64) {
	if r.role == raft.StateLeader {
		r.wake()
	}
	r.rn.ReportUnreachable(to)
}

// Transfer asks for leadership to move to a replica.
func (r *Replica) Transfer(to uint64) {
	if r.gate.held {
		return // the next leader could not commit its first entry
	}
	r.wake()
	r.followers.hurry(to)
	r.rn.TransferLeader(to)
}

// Propose queues p. Its Done runs in a later Advance, or at once if this
// replica does not lead.
func (r *Replica) Propose(p Proposal) {
	var stale error
	if p.Check != nil {
		stale = p.Check()
	}
	switch {
	case r.role != raft.StateLeader || p.Term != 0 && p.Term != r.term:
		r.refuse(p, ErrNotLeader)
	case stale != nil:
		r.refuse(p, stale)
	case p.size() > MaxCommand:
		r.refuse(p, fmt.Errorf("%w: %d bytes, at most %d", ErrTooLarge, p.size(), MaxCommand))
	default:
		r.wake()
		r.queue.Push(p)
		r.unsealed += commandHeader + p.size()
	}
}

func (r *Replica) refuse(p Proposal, err error) {
	r.release([]Proposal{p})
	p.finish(err)
}

func (p Proposal) finish(err error) {
	if p.Done != nil {
		p.Done.tell(nil, err)
	}
}

// Stored says that a write is now as durable as the log promises. If the write
// installed a snapshot, the replica loads its state.
func (r *Replica) Stored(w StorageWrite, eff *Effects) error {
	if w.Write.Install != nil {
		meta := w.Write.Install.Meta()
		if err := r.load(); err != nil {
			return err
		}
		r.confState, r.installs, r.told = meta.GetConfState(), false, nothingTold
		r.applied, r.appliedT, r.unlogged = meta.GetIndex(), meta.GetTerm(), unlogged{since: r.now.Mono}
	}
	if hs := w.Write.HardState; hs != nil {
		r.stored = hs.GetTerm()
		r.countVotes()
	}
	for _, m := range w.responses {
		r.past.own.raise(m)
		if m.GetTo() != r.opts.ID {
			eff.Messages = append(eff.Messages, m)
		} else if r.mayCount(r.now, m) {
			// A leader that has just been removed may have had a write in progress.
			if err := r.rn.Step(r.throughGate(m)); err != nil && !errors.Is(err, raft.ErrStepPeerNotFound) {
				return fmt.Errorf("cluster: group %d: %w", r.opts.Group, err)
			}
		}
	}
	return nil
}

// countVotes gives Raft the votes that came while the term of this candidate was being
// written. A candidate must not lead before that. If it did and crashed in that moment,
// it would return in the earlier term, and the others would elect it once more in the
// same one. It would then write other entries with the same index and term.
func (r *Replica) countVotes() {
	r.votes = slices.DeleteFunc(r.votes, func(m *pb.Message) bool {
		if m.GetTerm() > r.stored {
			return false // the write of an earlier term has ended
		}
		_ = r.rn.Step(m) // as in Step
		return true
	})
}

// observe records role, term and leader. When a leadership is over, it ends
// everything that belongs to it.
func (r *Replica) observe(rd raft.Ready) {
	term := r.term
	if !raft.IsEmptyHardState(rd.HardState) {
		term = rd.HardState.GetTerm()
	}
	role, leader := r.role, r.leader
	if rd.SoftState != nil {
		role, leader = rd.SoftState.RaftState, rd.SoftState.Lead
	}
	if r.role == raft.StateLeader && (role != raft.StateLeader || term != r.term) {
		r.unlead()
	}
	if role == raft.StateLeader && (r.role != role || term != r.term) {
		r.since = r.now.Mono
		r.current = true
		clear(r.still)
		clear(r.echoed)
		r.past.wary, r.past.leaps = false, false
	}
	was := r.leader
	if leader != was || term != r.term {
		r.unlogged.turn(r.contact, r.now)
	}
	r.term, r.role, r.leader = term, role, leader
	r.loans.review(role, term)
	if leader != 0 {
		r.election = election{}
		if leader != was {
			r.heard[leader] = r.now.Mono
		}
	}
}

// unlead ends the leadership. Sealed proposals may still be committed, so their
// outcome is unknown. For all others nothing happened.
func (r *Replica) unlead() {
	if r.led {
		r.led = false
		r.contact, r.told = max(1, r.now.Mono-r.opts.electionTimeout()), 0 // a majority was heard until then
		r.leading.Unlead()
	}
	r.refuseReadmissions()
	r.gate.watch = watch{}
	// A panic may have interrupted the answers to an entry. Raft has the rest of that
	// entry too. So count from what Raft has not been given: the held entries.
	given := r.inEntries
	for _, s := range r.held.entries {
		given -= s.proposals
	}
	queue := r.queue.All()
	r.queue, r.inEntries, r.sealed, r.held = fifo.Queue[Proposal]{}, 0, fifo.Queue[sealed]{}, held{}
	r.uncommitted, r.unsealed, r.sealMono = 0, 0, 0
	r.release(queue)
	for i, p := range queue {
		if i < given {
			p.finish(ErrUnknownOutcome)
		} else {
			p.finish(ErrNotLeader)
		}
	}
}

// Stop ends the replica and answers all proposals. For queued proposals nothing
// happened; the outcome of sealed ones is unknown.
func (r *Replica) Stop() {
	r.unlead()
	r.followers.release(nil)
	r.dropIncoming()
	r.role = raft.StateFollower
}

func (r *Replica) storageWrite(m *pb.Message) (StorageWrite, error) {
	w := StorageWrite{Write: Write{Entries: m.GetEntries(), Summed: true, Lent: len(m.GetEntries()) > 0 && len(r.loans.open) > 0}, responses: m.GetResponses()}
	r.past.wrote(m)
	// If the hard state is unchanged, all three are 0 and must not overwrite it.
	if m.GetTerm()|m.GetVote()|m.GetCommit() != 0 {
		w.Write.HardState = &pb.HardState{Term: m.Term, Vote: m.Vote, Commit: m.Commit}
	}
	if len(w.Write.Entries) > 0 {
		r.formed = true
	}
	if !raft.IsEmptySnap(m.GetSnapshot()) {
		want, in := m.GetSnapshot().GetMetadata(), r.incoming
		if in == nil || in.Meta().GetIndex() != want.GetIndex() || in.Meta().GetTerm() != want.GetTerm() {
			return w, fmt.Errorf("cluster: group %d: Raft restores snapshot %d, which was not received", r.opts.Group, want.GetIndex())
		}
		w.Write.Install, r.incoming, r.formed, r.installs = in, nil, true, true
	}
	return w, nil
}

// discardLogger drops Raft's own log lines, for a replica that runs without a group.
// Panicf and Fatalf must not return.
type discardLogger struct{}

func (discardLogger) Debug(...any)            {}
func (discardLogger) Debugf(string, ...any)   {}
func (discardLogger) Info(...any)             {}
func (discardLogger) Infof(string, ...any)    {}
func (discardLogger) Warning(...any)          {}
func (discardLogger) Warningf(string, ...any) {}
func (discardLogger) Error(...any)            {}
func (discardLogger) Errorf(string, ...any)   {}
func (discardLogger) Fatal(v ...any)          { panic(fmt.Sprint(v...)) }
func (discardLogger) Fatalf(f string, v ...any) {
	panic(fmt.Sprintf(f, v...))
}
func (discardLogger) Panic(v ...any) { panic(fmt.Sprint(v...)) }
func (discardLogger) Panicf(f string, v ...any) {
	panic(fmt.Sprintf(f, v...))
}
