package cluster

import (
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// keepFor is how long a leader keeps an append for which no commit waits, so that it can travel
// with the next ones. Each append costs its follower a write and an answer. There are two kinds:
//
//   - The notice that entries are committed. Raft would tell followers at once, which doubles the
//     messages of a lone publisher. Confirmations come from the leader, a new leader applies the
//     committed entries that it finds, and every heartbeat repeats the commit index.
//   - Small entries for a spare: a follower that a majority does not need, because others answer
//     sooner. A spare whose rest has ended gets the next ones at once. So the followers
//     race again and again, and an idle group keeps nothing.
//
// Raft cannot tell a kept append from a slow network. If a needed follower fails, commits wait for
// keepFor once.
const keepFor = 5 * time.Millisecond

// keepMost bounds how long a spare goes without entries. Each commit shows that no one waits for the spare, so keepFor begins again.
// Its rest ends keepFor earlier, so that the kept entries leave with a new one, and the followers race.
const keepMost = 20 * time.Millisecond

// smallBytes is the size below which entries may wait for a spare. Too few larger ones would share an append to make up
// for the time that it takes to send them together.
const smallBytes = gatherBytes / 4

// followers holds the appends that a leader keeps.
//
// Invariant: a kept append belongs to the term in which this replica leads, and no later append has
// left for the same follower.
type followers struct {
	all     []follower
	answers uint64
	far     []uint64 // standbys for which no commit waits: they always are spares
}

// keeps returns how long an append for a follower may be kept.
func (fs *followers) keeps(id uint64) int64 {
	if slices.Contains(fs.far, id) {
		return int64(keepFar)
	}
	return int64(keepFor)
}

// follower is what a leader knows of one follower.
type follower struct {
	id   uint64
	kept *pb.Message
	due  int64 // Mono; of kept
	size int   // of the entries in kept
	rest int64 // Mono until which a spare gets no entries
	sent int64 // Mono of its last entries

	match uint64 // the last index that it has confirmed
	place uint64 // of that answer, among all answers

	question question
}

func (fs *followers) of(id uint64) *follower {
	for i := range fs.all {
		if fs.all[i].id == id {
			return &fs.all[i]
		}
	}
	fs.all = append(fs.all, follower{id: id})
	return &fs.all[len(fs.all)-1]
}

// hear takes a message of a follower.
func (fs *followers) hear(m *pb.Message, now Now) {
	switch m.GetType() {
	case pb.MsgAppResp:
		fs.answered(m)
	case pb.MsgHeartbeatResp:
		fs.of(m.GetFrom()).question.answered(now)
	case pb.MsgReadIndex: // its reader will wait for the kept entries, or for the notice of their commit
		if !slices.Contains(fs.far, m.GetFrom()) {
			fs.hurry(m.GetFrom())
		}
	}
}

// isAhead reports whether a follower has confirmed more entries than another, or the same ones earlier.
func (f *follower) isAhead(of *follower) bool {
	return f.match > of.match || f.match == of.match && f.place < of.place
}

// answered records the answer of a follower to an append.
func (fs *followers) answered(m *pb.Message) {
	if f := fs.of(m.GetFrom()); !m.GetReject() && m.GetIndex() > f.match {
		fs.answers++
		f.match, f.place = m.GetIndex(), fs.answers
	}
}

// spare reports whether a follower is far, or a voter that is behind enough others to make a majority with the leader.
func (fs *followers) spare(f *follower, voters []uint64) bool {
	if len(voters) > 0 && slices.Contains(fs.far, f.id) {
		return true
	}
	ahead := 0
	for _, other := range fs.all {
		if other.isAhead(f) && slices.Contains(voters, other.id) {
			ahead++
		}
	}
	return slices.Contains(voters, f.id) && ahead >= len(voters)/2
}

// pass appends to out what must leave now that Raft wants an append sent. Without voters, no follower is a spare.
func (fs *followers) pass(m *pb.Message, voters []uint64, now Now, out []*pb.Message) []*pb.Message {
	f := fs.of(m.GetTo())
	switch k := f.kept; {
	case k == nil:
		f.kept, f.due = m, now.Mono+fs.keeps(f.id)
	case len(k.Entries) == 0:
		f.kept = m // it has the commit index too
	case m.GetIndex() == k.Entries[len(k.Entries)-1].GetIndex() && f.size+weight(m) <= gatherBytes:
		if m.GetCommit() > k.GetCommit() {
			f.prolong(now)
		}
		k.Entries, k.Commit = append(k.Entries, m.Entries...), m.Commit
	default:
		out = fs.send(f, now, out)
		f.kept, f.due = m, now.Mono+fs.keeps(f.id)
	}
	if len(m.Entries) == 0 {
		return out
	}
	m.Entries = slices.Clip(m.Entries) // Raft may share the slice
	if f.size += weight(m); f.size >= gatherBytes || weight(m) >= smallBytes || now.Mono >= f.rest || !fs.spare(f, voters) {
		return fs.send(f, now, out)
	}
	return out
}

// prolong lets the kept entries wait for keepFor again, unless they are due.
func (f *follower) prolong(now Now) {
	until := now.Mono + int64(keepFor)
	if f.due > now.Mono && until <= f.sent+int64(keepMost) {
		f.due, f.rest = max(f.due, until), max(f.rest, min(until, f.sent+int64(keepMost-keepFor)))
	}
}

// send appends the kept append of a follower to out.
func (fs *followers) send(f *follower, now Now, out []*pb.Message) []*pb.Message {
	if len(f.kept.Entries) > 0 {
		f.sent, f.rest = now.Mono, now.Mono+fs.keeps(f.id)
	}
	out = append(out, f.kept)
	f.kept, f.due, f.size = nil, 0, 0
	return out
}

// flush appends the kept messages to out that have waited long enough.
func (fs *followers) flush(now Now, out []*pb.Message) []*pb.Message {
	for i := range fs.all {
		if f := &fs.all[i]; f.kept != nil && now.Mono >= f.due {
			out = fs.send(f, now, out)
		}
		if q := &fs.all[i].question; q.kept != nil && now.Mono >= q.due {
			out = q.send(now, out)
		}
	}
	return out
}

// release appends all kept appends to out, and forgets the followers.
func (fs *followers) release(out []*pb.Message) []*pb.Message {
	for _, f := range fs.all {
		if f.kept != nil {
			out = append(out, f.kept)
		}
	}
	clear(fs.all)
	fs.all = fs.all[:0]
	return out
}

// due returns when flush has something to send, or 0.
func (fs *followers) due() (mono int64) {
	for i := range fs.all {
		mono = earliest(mono, earliest(fs.all[i].due, fs.all[i].question.due))
	}
	return mono
}

// withheld returns how many entries a follower lacks only because they are kept.
func (fs *followers) withheld(id uint64) uint64 { return uint64(len(fs.of(id).kept.GetEntries())) }

// hurry lets the next flush send what is kept for a follower.
func (fs *followers) hurry(id uint64) {
	if f := fs.of(id); f.kept != nil {
		f.due = 1
	}
}
