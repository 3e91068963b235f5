package cluster

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/perdure/perdure/internal/usertext"
)

// A log from an older copy of a disk is whole in itself. Only the other members know that it has forgotten.
// So members give each other testimonies, and a replica that meets a proof stops with a [PastError].
//
// A replica that starts is wary until it has caught up with a leader. It asks all members, and waits for them
// before it votes or campaigns. Then it helps only a log that has all that they have. If it is elected while it is
// wary, its term leaps by a random number: a term that it has forgotten would name other entries.
//
// docs/internals/membership.md lists the proofs.

const (
	// Wary is the Options.Wary of servers.
	Wary = 3 * time.Second
	// waryRounds times Options.Wary bounds how long a replica without a leader saves its vote for a better log.
	// The member with that log may be unable to win.
	waryRounds = 10
	// mostLeap bounds the leap of a term.
	mostLeap = 1 << 20
)

// PastError is a proof that the log of a replica is older than what its group knows. It matches ErrMayHaveForgotten.
type PastError struct {
	Proof string
	// Astray says that the replica may have led without a committed entry. So its log may have other entries in
	// that place. Otherwise the log is only too short.
	Astray bool
}

func (e *PastError) Error() string { return "cluster: the log is from the past: " + e.Proof }

// Is makes the error match ErrMayHaveForgotten.
func (e *PastError) Is(target error) bool { return target == ErrMayHaveForgotten }

// point is a term and an index. As an entry, it orders logs as an election does. As a promise, it says that a
// replica has stored the term, and has acknowledged the index in it.
type point struct{ term, index uint64 }

func (p point) after(o point) bool {
	return cmp.Or(cmp.Compare(p.term, o.term), cmp.Compare(p.index, o.index)) > 0
}

// raise makes p the promise in a message, if that is a later one. A candidate and the answer to a heartbeat may
// name a term that is not stored yet, so they promise nothing.
func (p *point) raise(m *pb.Message) {
	next := point{term: m.GetTerm()}
	switch m.GetType() {
	case pb.MsgAppResp:
		if !m.GetReject() {
			next.index = m.GetIndex()
		}
	case pb.MsgVoteResp, pb.MsgApp, pb.MsgHeartbeat:
	default:
		return
	}
	if next.after(*p) {
		*p = next
	}
}

// testimony is what a member says of its log, and of the receiver. It is the context of a MsgReadIndexResp without
// entries, in the first term of the era. Its form is varints in the order of numbers.
type testimony struct {
	flags    uint64
	term     uint64
	last     point // of a voter
	firm     point // an entry that every leader has from term on
	promised point // by the receiver

	at int64 // Mono at which it came
}

const (
	asksBack     = 1 << iota // the receiver shall answer with its own testimony
	saysReplaced             // another replica has the receiver's seat
)

func (t *testimony) numbers() [8]*uint64 {
	return [...]*uint64{&t.flags, &t.term, &t.last.term, &t.last.index, &t.firm.term, &t.firm.index, &t.promised.term, &t.promised.index}
}

func (t *testimony) encode() (b []byte) {
	for _, n := range t.numbers() {
		b = binary.AppendUvarint(b, *n)
	}
	return b
}

// decode ignores further bytes, so a later version may add some.
func (t *testimony) decode(b []byte) bool {
	for _, field := range t.numbers() {
		value, n := binary.Uvarint(b)
		if n <= 0 {
			return false
		}
		*field, b = value, b[n:]
	}
	return true
}

// past is a replica's part in finding logs from the past.
type past struct {
	last     point             // the last entry that Raft has handed to the log
	own      point             // no promise of this replica is later
	promised map[uint64]*point // by other replicas to this one, since it started
	said     map[uint64]testimony
	owed     []uint64 // replicas that get a testimony with the next Advance
	greeted  uint64   // the last term whose leader has got one
	asked    int64    // Mono of the last round of questions

	wary       bool
	leaps      bool // the next candidacy does
	restrained bool // a campaign or a vote was dropped
}

// recallPromises reads what the log has promised.
func (r *Replica) recallPromises(last uint64) error {
	term, err := r.log.Term(last)
	if err != nil {
		return fmt.Errorf("cluster: group %d: term of the last entry: %w", r.opts.Group, err)
	}
	wary := r.opts.Wary > 0 && !r.opts.Alone && EraOf(r.term) == r.opts.Era
	r.past = past{
		last: point{term, last}, own: point{r.term, last}, promised: map[uint64]*point{}, said: map[uint64]testimony{},
		wary: wary, leaps: wary && last > 0,
	}
	return nil
}

// down forgets the log of a replica that cannot win any more.
func (w *past) down(id uint64) {
	if t, ok := w.said[id]; ok {
		t.last = point{}
		w.said[id] = t
	}
}

// wrote notes the end of the log after a write.
func (w *past) wrote(m *pb.Message) {
	if n := len(m.GetEntries()); n > 0 {
		w.last = point{m.Entries[n-1].GetTerm(), m.Entries[n-1].GetIndex()}
	} else if !raft.IsEmptySnap(m.GetSnapshot()) {
		w.last = point{m.GetSnapshot().GetMetadata().GetTerm(), m.GetSnapshot().GetMetadata().GetIndex()}
	}
}

// prove stops the replica with the next Advance.
func (r *Replica) prove(astray bool, format string, args ...any) {
	if r.failed == nil {
		r.failed = &PastError{Proof: fmt.Sprintf(format, args...), Astray: astray}
	}
}

// examine sees a message before Raft does, and reports whether Raft may get it. Raft would panic at some proofs,
// and take others for progress.
func (r *Replica) examine(now Now, m *pb.Message) bool {
	w, from := &r.past, m.GetFrom()
	if m.GetType() == pb.MsgReadIndexResp && len(m.GetEntries()) == 0 {
		r.takeTestimony(now, m)
		return false
	}
	if w.promised[from] == nil {
		w.promised[from] = new(point)
	}
	w.promised[from].raise(m)
	switch m.GetType() {
	case pb.MsgHeartbeat:
		r.examineHeartbeat(m)
	case pb.MsgApp:
		return r.examineAppend(m) && r.failed == nil
	case pb.MsgAppResp:
		if r.role == raft.StateLeader && m.GetTerm() == r.term && !m.GetReject() && m.GetIndex() > w.last.index {
			r.prove(true, "replica %d has committed entry %d, and this log ends with entry %d", from, m.GetIndex(), w.last.index)
		}
	case pb.MsgVote, pb.MsgPreVote:
		return !r.restrains(now, point{m.GetLogTerm(), m.GetIndex()}) && r.failed == nil
	case pb.MsgTimeoutNow:
		return !r.restrains(now, w.last) && r.failed == nil
	}
	return r.failed == nil && r.mayCount(now, m)
}

// mayCount reports whether Raft may see a message that can be a promise of a vote, also this replica's own.
func (r *Replica) mayCount(now Now, m *pb.Message) bool {
	return m.GetType() != pb.MsgPreVoteResp || m.GetReject() || !r.restrains(now, r.past.last)
}

// addCommitTerm puts the term of a heartbeat's commit index into RejectHint, which Raft does not use there.
func (r *Replica) addCommitTerm(m *pb.Message) {
	if m.GetType() != pb.MsgHeartbeat || m.GetCommit() == 0 {
		return
	}
	if term, err := r.log.Term(m.GetCommit()); err == nil {
		m.RejectHint = &term
	}
}

// examineHeartbeat checks the commit index. A leader names only an entry that this replica has acknowledged to it.
func (r *Replica) examineHeartbeat(m *pb.Message) {
	w, commit := &r.past, m.GetCommit()
	if commit == 0 || m.GetTerm() < r.rn.BasicStatus().GetTerm() {
		return
	}
	term, err := r.log.Term(commit)
	switch {
	case point{m.GetTerm(), commit}.after(w.own), err == nil && m.GetRejectHint() != 0 && term != m.GetRejectHint():
		r.prove(false, "it has acknowledged entry %d in term %v, and does not have it", commit, usertext.Term(m.GetTerm()))
	case m.GetTerm() == w.last.term:
		w.wary, w.leaps = false, false
	}
}

// examineAppend has a leader check this log: once in its term, and whenever it sends entries again. It refuses
// an append that would replace a firm entry.
func (r *Replica) examineAppend(m *pb.Message) bool {
	w, again := &r.past, m.GetIndex() < r.past.last.index
	if r.opts.Wary == 0 || m.GetTerm() < r.term || !again && w.greeted == m.GetTerm() {
		return true
	}
	w.greeted = m.GetTerm()
	w.owe(m.GetFrom())
	firm := r.firm()
	return !slices.ContainsFunc(m.GetEntries(), func(e *pb.Entry) bool {
		term, err := r.log.Term(e.GetIndex())
		return e.GetIndex() <= firm.index && err == nil && term != e.GetTerm()
	})
}

func (w *past) owe(to uint64) {
	if !slices.Contains(w.owed, to) {
		w.owed = append(w.owed, to)
	}
}

// firm returns the last entry that no leader may replace, or zero. That is the applied one. Behind a closed gate, a
// standby gets only chosen entries, so it is the last one.
func (r *Replica) firm() (p point) {
	if r.installs || r.beforeEra() {
		return p
	}
	p.index = r.applied
	gate := r.members.gate
	if seat, _ := r.members.seatOf(r.opts.ID); len(gate.Sets) == 1 && slices.Contains(gate.Sets[0], seat) && !r.votesNow(r.opts.ID) {
		var newest Gate
		if gates, last, err := newest.follow(r.log, r.applied); err == nil && gates == 0 {
			p.index = last
		}
	}
	var err error
	if p.term, err = r.log.Term(p.index); err != nil || EraOf(p.term) != r.opts.Era {
		return point{}
	}
	return p
}

func (r *Replica) takeTestimony(now Now, m *pb.Message) {
	w, from, t := &r.past, m.GetFrom(), testimony{at: now.Mono}
	if r.opts.Wary == 0 || !t.decode(m.GetContext()) {
		return
	}
	if t.flags&asksBack != 0 {
		w.owe(from)
	}
	w.said[from] = t
	switch {
	case t.promised.after(w.own):
		alone := slices.Equal(r.Voters(), []uint64{r.opts.ID}) // so it may have led since the restore
		r.prove((alone || r.role == raft.StateLeader) && r.lacks(t.firm),
			"replica %d knows that it had more than its entry %d in term %d", from, w.last.index, r.stored)
	case t.flags&saysReplaced != 0:
		r.prove(false, "replica %d knows that another replica has taken its place", from)
	case r.role == raft.StateLeader:
		r.checkElection()
	}
}

// checkElection stops a leader that lacks a firm entry. Some replica that has elected it has forgotten that entry.
func (r *Replica) checkElection() {
	var lacked point
	for _, t := range r.past.said {
		if t.term <= r.term && t.firm.after(lacked) && r.lacks(t.firm) { // a later leader may have committed other entries
			lacked = t.firm
		}
	}
	if lacked.index != 0 {
		r.prove(true, "it was elected without entry %d of term %v, which another replica has for good", lacked.index, usertext.Term(lacked.term))
	}
}

// lacks reports whether the log certainly does not have an entry. Of a freed one, it knows only that its term was not later.
func (r *Replica) lacks(e point) bool {
	if e.index > r.past.last.index {
		return true
	}
	first, err := r.log.FirstIndex()
	if err != nil {
		return false
	}
	term, err := r.log.Term(max(e.index, first-1))
	return err == nil && (term < e.term || term > e.term && e.index >= first-1)
}

// restrains reports whether this replica must not help a log to win now.
func (r *Replica) restrains(now Now, last point) bool {
	w, patience := &r.past, int64(r.opts.Wary)
	if !w.wary || now.Mono-max(r.born, r.contact) > waryRounds*patience {
		return false
	}
	waits := now.Mono-r.born < patience && slices.ContainsFunc(r.others(), func(id uint64) bool { return w.said[id].at == 0 })
	for _, t := range w.said {
		waits = waits || t.last.after(last) && now.Mono-t.at < patience
	}
	w.restrained = w.restrained || waits
	return waits
}

// leap takes a wary candidate to a term that no forgotten leader has had, and lets it campaign there.
func (r *Replica) leap() {
	w := &r.past
	if !w.leaps || r.rn.BasicStatus().RaftState != raft.StateCandidate {
		return
	}
	w.leaps = false
	term := r.rn.BasicStatus().GetTerm()
	for _, t := range w.said {
		term = max(term, t.term)
	}
	if term += 1 + r.rand.Uint64N(mostLeap); EraOf(term+1<<(eraShift-1)) == r.opts.Era { // half of the era stays for elections
		_ = r.rn.Step(&pb.Message{Type: pb.MsgAppResp.Enum(), From: &r.opts.ID, To: &r.opts.ID, Term: &term}) // a candidate is a member
		_ = r.rn.Campaign()                                                                                   // as in campaignDue
	}
}

// testify sends the testimonies that are due. A wary replica asks in each interval of heartbeats. So does a
// learner without a leader: a log from the past may not know that it is a member.
func (r *Replica) testify(now Now, eff *Effects) {
	w := &r.past
	if r.opts.Wary == 0 {
		return
	}
	if w.restrained && !r.restrains(now, w.last) {
		if w.restrained = false; r.leader == 0 {
			r.scheduleCampaign(now, 0, 10)
		}
	}
	var asked []uint64
	due := w.asked == 0 || now.Mono-w.asked >= int64(r.opts.Tick)*int64(r.opts.HeartbeatTicks)
	if due && (w.wary || r.leader == 0 && !r.votesNow(r.opts.ID)) {
		w.asked, asked = now.Mono, r.others()
	}
	for _, id := range asked {
		w.owe(id)
	}
	if len(w.owed) == 0 {
		return
	}
	own := testimony{term: r.term, firm: r.firm()}
	if r.votesNow(r.opts.ID) && !r.beforeEra() {
		own.last = w.last
	}
	for _, id := range w.owed {
		t := own
		if p := w.promised[id]; p != nil {
			t.promised = *p
		}
		if slices.Contains(asked, id) {
			t.flags |= asksBack
		}
		if s := r.members.seat(id); !AssignedByGroup(id) && !r.beforeEra() && r.members.retired(id) && s.Replica|s.Learner != 0 {
			t.flags |= saysReplaced // a later replica may be replaced by mistake: see Retired
		}
		eff.Messages = append(eff.Messages, &pb.Message{
			Type: pb.MsgReadIndexResp.Enum(), From: new(r.opts.ID), To: new(id), Term: new(r.opts.Era << eraShift), Context: t.encode(),
		})
	}
	w.owed = w.owed[:0]
}
