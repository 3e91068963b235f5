package cluster

import (
	"encoding/binary"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// Each entry crosses the WAN once. The leader sends it to the first standby that needs it. For the others
// it makes the append hollow: the append names its entries, and the standby that has them or is about to.
// The receiver fetches them from the log of that source, and gives Raft the whole append (standby_fetch.go).
//
//	leader --- MsgApp ------> source
//	                          ^    |
//	                   MsgFetch    MsgFetched
//	                          |    v
//	leader --- MsgHollow ---> standby --- MsgAppResp, or MsgMissed ---> leader
//
// Raft sees only appends that its leader has made, late or not at all. The source hands out entries only
// if the last one has the index and term that the leader named. Two logs that share an entry share all
// before it, so these are the leader's entries.
//
// All appends come from the leader itself, so they keep their order when the source changes. No server
// sends in the name of another. The log of a source serves a standby however far behind it is.

// The types of these messages. Raft never sees them. They are on the wire: never renumber. Each has the
// leader's term, the index before the entries in Index, and a span in Context.
const (
	// MsgHollow is a MsgApp without its entries.
	MsgHollow pb.MessageType = 64 + iota
	// MsgFetch asks another standby for the entries of a MsgHollow.
	MsgFetch
	// MsgFetched answers with the entries, or with none if the source will never have them.
	MsgFetched
	// MsgMissed tells the leader that a standby has dropped appends, because a fetch has failed.
	MsgMissed
)

const (
	// hollowFrom is the least size of entries that are worth a fetch.
	hollowFrom = 128
	// shunFor is how long a standby gets no hollow appends with a source that has failed it.
	shunFor = 10 * time.Second
	// keepFar is keepFor for standbys if no commit waits for them. The heads of appends and their answers
	// would otherwise cost the WAN half as much again as single messages of 1 KiB.
	keepFar = 20 * time.Millisecond
)

// span describes the entries that a hollow append lacks. Its form is four varints in this order.
type span struct {
	source uint64 // replica that has them
	count  uint64
	term   uint64 // of the last one
	size   uint64 // of their data
}

func (s span) encode() []byte {
	b := make([]byte, 0, 24)
	for _, n := range [...]uint64{s.source, s.count, s.term, s.size} {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

// decodeSpan returns the span of a message, and reports whether it is one that an append can have.
func decodeSpan(m *pb.Message) (s span, ok bool) {
	b := m.GetContext()
	for _, field := range [...]*uint64{&s.source, &s.count, &s.term, &s.size} {
		value, n := binary.Uvarint(b)
		if n <= 0 {
			return s, false
		}
		*field, b = value, b[n:]
	}
	const mostIndex = 1 << 62 // so that sums do not overflow
	return s, len(b) == 0 && s.count > 0 && s.count < mostIndex && m.GetIndex() < mostIndex && s.size <= maxUncommitted
}

// spanMessage returns a message about the span of another one.
func (r *Replica) spanMessage(t pb.MessageType, to uint64, about *pb.Message, s span) *pb.Message {
	return &pb.Message{Type: t.Enum(), From: new(r.opts.ID), To: new(to), Term: new(about.GetTerm()), Index: new(about.GetIndex()), Context: s.encode()}
}

// owing is what a leader knows of one standby as the source of another.
type owing struct {
	last    uint64 // the last index that the other is to fetch there
	shunned int64  // Mono until which it is to fetch nothing there
}

// emptyProbes takes the entries out of repeated probes: appends with which Raft looks for the end of a standby's log.
// Raft repeats one for each answer to a heartbeat. After an outage, hundreds of these answers may come at once.
func (r *Replica) emptyProbes(now Now, messages []*pb.Message) {
	for _, m := range messages {
		switch s := r.site.find(m.GetTo()); {
		case s == nil || m.GetType() != pb.MsgApp || len(m.Entries) == 0:
		case s.streams:
			s.probed = 0
		case s.probed != 0 && now.Mono-s.probed < r.opts.electionTimeout():
			m.Entries = nil
		default:
			s.probed = now.Mono
		}
	}
}

// hollowOut replaces the appends for standbys among messages[from:], as far as other standbys have their entries.
func (r *Replica) hollowOut(now Now, messages []*pb.Message, from int) []*pb.Message {
	sb := &r.site
	if len(sb.all) < 2 {
		return messages
	}
	var appends []*pb.Message
	messages = messages[:from+len(slices.DeleteFunc(messages[from:], func(m *pb.Message) bool {
		far := m.GetType() == pb.MsgApp && m.GetTerm() == r.term && sb.find(m.GetTo()) != nil
		if far {
			appends = append(appends, m)
		}
		return far
	}))]
	for i := range sb.all { // so the best source is the first to need new entries
		for _, m := range appends {
			if m.GetTo() == sb.all[i].id {
				messages = r.hollow(now, &sb.all[i], m, messages)
			}
		}
	}
	return messages
}

// hollow appends to out what leaves for an append: a hollow one for the entries that a source has, and a
// whole one for the rest.
func (r *Replica) hollow(now Now, to *standby, m *pb.Message, out []*pb.Message) []*pb.Message {
	if m.GetIndex() < to.sent {
		r.restart(to) // Raft repeats itself, so the earlier appends may be lost
	}
	to.sent = m.GetIndex() + uint64(len(m.Entries))
	source, last := r.bestSource(now, to, m.GetIndex())
	if last <= m.GetIndex() {
		return append(out, m)
	}
	there, rest := m.Entries[:last-m.GetIndex()], m.Entries[last-m.GetIndex():]
	s := span{source: source, count: uint64(len(there)), term: there[len(there)-1].GetTerm(), size: uint64(weight(m))}
	for _, e := range rest {
		s.size -= uint64(len(e.GetData()))
	}
	if s.size < hollowFrom {
		return append(out, m)
	}
	to.owes[source] = owing{last: last}
	h := r.spanMessage(MsgHollow, to.id, m, s)
	h.LogTerm, h.Commit = m.LogTerm, m.Commit
	if out = append(out, h); len(rest) > 0 {
		out = append(out, &pb.Message{Type: m.Type, From: m.From, To: m.To, Term: m.Term, Index: &last, LogTerm: &s.term, Commit: m.Commit, Entries: rest})
	}
	return out
}

// bestSource returns the standby that has, or was sent, most of what another one was sent, and up to which
// index. It prefers one that has confirmed these entries. last is 0 if there is none. The two must know
// each other from their logs. The append begins after prev.
func (r *Replica) bestSource(now Now, to *standby, prev uint64) (source, last uint64) {
	at := to.match
	if at == 0 {
		at = prev // a new leader can only guess
	}
	for i := range r.site.all {
		s := &r.site.all[i]
		if s == to || !to.fetches || !s.fetches || !r.hears(s.id, now) || now.Mono < to.owes[s.id].shunned ||
			at < s.admitted || s.match < to.admitted {
			continue
		}
		if s.match >= to.sent {
			return s.id, to.sent
		}
		has := s.match
		if s.streams {
			has = max(has, min(s.sent, to.sent))
		}
		if has > last {
			source, last = s.id, has
		}
	}
	return source, last
}

// restart forgets the appends that a standby has not confirmed. Others must not wait for them.
func (r *Replica) restart(s *standby) {
	s.sent = s.match
	for source, o := range s.owes {
		s.owes[source] = owing{shunned: o.shunned}
	}
	r.recall(s, s.match)
}

// recall makes Raft repeat its appends to the standbys that are to fetch entries above an index from a source.
func (r *Replica) recall(source *standby, above uint64) {
	for i := range r.site.all {
		if s := &r.site.all[i]; s.owes[source.id].last > max(s.match, above) {
			r.repeat(s)
		}
	}
}

// repeat makes Raft send again what a standby has not confirmed.
func (r *Replica) repeat(s *standby) {
	r.Unreachable(s.id)
	s.streams = false
	r.restart(s)
}

// takeMissed gives a standby another source. The one that failed becomes the last choice for all.
func (r *Replica) takeMissed(now Now, m *pb.Message, missed span) {
	sb := &r.site
	s, source := sb.find(m.GetFrom()), sb.find(missed.source)
	if r.role != raft.StateLeader || m.GetTerm() != r.term || s == nil || source == nil || now.Mono < s.owes[source.id].shunned {
		return
	}
	s.owes[source.id] = owing{shunned: now.Mono + int64(shunFor)}
	r.repeat(s)
	failed := *source
	sb.all = append(slices.DeleteFunc(sb.all, func(o standby) bool { return o.id == failed.id }), failed)
}
