package cluster

import (
	"bytes"
	"errors"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// This file has the two parts of a standby in standby_hollow.go: it fetches entries, and it is a source.

const (
	// maxPending and maxPendingBytes bound the appends that wait for a fetch, with the entries that they lack.
	// They are above what a leader has in flight, with its commit notices. An empty queue takes any
	// append. Raft repeats those that a full one drops.
	maxPending      = inboxMessages
	maxPendingBytes = 2 * maxInflight
	// maxParked bounds the fetches that wait at a source, for all other standbys. It drops the oldest.
	maxParked = 2 * inboxMessages
	// A standby waits fetchPatience for a fetch. The cause of a delay may be a slow WAN, and then another source
	// only adds to its load. So each fetch that takes too long doubles the patience, up to mostDoublings
	// times. It is short again after patienceLasts without such a fetch.
	fetchPatience = 500 * time.Millisecond
	mostDoublings = 6
	patienceLasts = 5 * time.Minute
)

// fetcher has the appends of one leader that Raft has not seen yet.
//
// Invariant: the first one of the queue lacks its entries.
type fetcher struct {
	queue     []pending // in the order of their arrival
	bytes     uint64    // of queue
	doublings int
	doubled   int64 // Mono of the last one
}

// pending is an append that waits for its entries, or for an earlier append.
type pending struct {
	append *pb.Message
	lacks  span  // zero if it is whole
	since  int64 // Mono at which a hollow one came
}

func (p *pending) size() uint64 { return p.lacks.size + uint64(weight(p.append)) }

func (p *pending) last() uint64 {
	return p.append.GetIndex() + p.lacks.count + uint64(len(p.append.Entries))
}

// drop empties the queue. To Raft, the network has lost these appends.
func (f *fetcher) drop() { f.queue, f.bytes = nil, 0 }

// enqueue puts an append behind those that wait. It reports false if Raft can have the append at once.
func (r *Replica) enqueue(p pending) bool {
	f := &r.site.fetcher
	if n := len(f.queue); n > 0 {
		switch tail := &f.queue[n-1]; {
		case p.append.GetTerm() < tail.append.GetTerm():
			return false
		case p.append.GetTerm() > tail.append.GetTerm():
			f.drop()
		case p.append.GetIndex() < tail.last() && p.last() > p.append.GetIndex() &&
			slices.ContainsFunc(f.queue, func(o pending) bool { return o.lacks.count > 0 && o.lacks.source != p.lacks.source }):
			f.drop() // the leader repeats these entries, and has given up their source
		}
	}
	if len(f.queue) == 0 && p.lacks.count == 0 {
		return false
	}
	if len(f.queue) == 0 || len(f.queue) < maxPending && f.bytes+p.size() <= maxPendingBytes {
		f.queue, f.bytes = append(f.queue, p), f.bytes+p.size()
		if p.lacks.count > 0 {
			r.site.out = append(r.site.out, r.spanMessage(MsgFetch, p.lacks.source, p.append, p.lacks))
		}
	}
	return true
}

// takeHollow begins to fetch the entries of a hollow append.
func (r *Replica) takeHollow(now Now, m *pb.Message, s span) {
	switch {
	case m.GetTerm() < r.term || r.opts.space() == SpaceNone:
	case s.source == r.opts.ID || r.site.find(s.source) == nil:
		r.miss(m, s)
	default:
		whole := &pb.Message{Type: pb.MsgApp.Enum(), From: m.From, To: m.To, Term: m.Term, Index: m.Index, LogTerm: m.LogTerm, Commit: m.Commit}
		r.enqueue(pending{append: whole, lacks: s, since: now.Mono})
	}
}

// takeFetched completes the appends that wait for these entries from this source, and gives Raft those
// whose turn has come.
func (r *Replica) takeFetched(now Now, m *pb.Message, s span) {
	sb := &r.site
	for i := range sb.queue {
		p := &sb.queue[i]
		if p.lacks != s || s.source != m.GetFrom() || p.append.GetIndex() != m.GetIndex() {
			continue
		}
		if !s.describes(m) {
			r.miss(p.append, s)
			return
		}
		p.append.Entries, p.lacks = m.Entries, span{}
		sb.fetched.Add(s.size)
	}
	for len(sb.queue) > 0 && sb.queue[0].lacks.count == 0 {
		p := sb.queue[0]
		sb.queue[0] = pending{}
		sb.queue, sb.bytes = sb.queue[1:], sb.bytes-p.size()
		r.step(now, p.append)
	}
}

// describes reports whether a message has exactly the entries of the span.
func (s span) describes(m *pb.Message) bool {
	term := uint64(0)
	for i, e := range m.Entries {
		if e.GetIndex() != m.GetIndex()+1+uint64(i) || e.GetTerm() < term {
			return false
		}
		term = e.GetTerm()
	}
	return uint64(len(m.Entries)) == s.count && term == s.term && uint64(weight(m)) == s.size
}

// miss gives up the fetch for an append and all appends that wait, and tells the leader.
func (r *Replica) miss(m *pb.Message, s span) {
	sb := &r.site
	sb.out = append(sb.out, r.spanMessage(MsgMissed, m.GetFrom(), m, s))
	sb.missed.Add(1)
	sb.drop()
}

// awaitFetches gives up a fetch that takes too long. It returns when to look again, or 0.
func (r *Replica) awaitFetches(now Now) int64 {
	f := &r.site.fetcher
	if len(f.queue) == 0 {
		return 0
	}
	if now.Mono-f.doubled > int64(patienceLasts) {
		f.doublings = 0
	}
	first := f.queue[0]
	if due := first.since + int64(fetchPatience)<<f.doublings; now.Mono < due {
		return due
	}
	f.doublings, f.doubled = min(f.doublings+1, mostDoublings), now.Mono
	r.miss(first.append, first.lacks)
	return 0
}

// takeFetch accepts the fetch of another standby. serveFetches answers it.
func (r *Replica) takeFetch(m *pb.Message, s span) {
	sb := &r.site
	if s.source != r.opts.ID || sb.find(m.GetFrom()) == nil {
		return
	}
	if len(sb.parked) == maxParked {
		sb.parked = slices.Delete(sb.parked, 0, 1)
	}
	sb.parked = append(sb.parked, m)
}

// serveFetches answers the fetches whose entries the log has, or will never have. It forgets those of earlier terms.
func (r *Replica) serveFetches() {
	sb := &r.site
	if len(sb.parked) == 0 || r.installs {
		return
	}
	sb.parked = slices.DeleteFunc(sb.parked, func(m *pb.Message) bool {
		s, _ := decodeSpan(m) // takeFetch got it
		last := m.GetIndex() + s.count
		if term, err := r.log.Term(last); errors.Is(err, raft.ErrUnavailable) || err == nil && term != s.term {
			return m.GetTerm() < r.term
		}
		answer := r.spanMessage(MsgFetched, m.GetFrom(), m, s)
		// After an error the answer has no entries, and the leader sends them. If this log is damaged, its own
		// readers report that.
		answer.Entries, _ = r.log.Entries(m.GetIndex()+1, last+1, maxInflight)
		if !s.describes(answer) {
			answer.Entries = nil
		}
		if r.borrows {
			answer.Entries = copyEntries(answer.Entries) // they may lie in a frame that is reused before they are sent
		}
		sb.out = append(sb.out, answer)
		return true
	})
}

func copyEntries(entries []*pb.Entry) []*pb.Entry {
	copies := make([]*pb.Entry, len(entries))
	for i, e := range entries {
		copies[i] = &pb.Entry{Type: e.Type, Term: e.Term, Index: e.Index, Data: bytes.Clone(e.GetData())}
	}
	return copies
}
