package cluster

import (
	"slices"
	"sync/atomic"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// Site describes the read replicas of a group that are together in a distant site. The group
// keeps log for them (standby_log.go), and sends each entry to only one of them (standby_hollow.go).
// Safety does not depend on it, so the replicas need not agree.
type Site struct {
	Seats []uint64
	// Log is how many bytes of log a replica keeps for standbys that are behind.
	Log uint64
	// Sync says that commits wait for the standbys.
	Sync bool
	// Tight, if not nil, reports whether the disk or the memory that holds the log will soon be full.
	// A replica calls it once in a second while it keeps log only for standbys.
	Tight func() bool
	// Size, if not nil, returns about how many bytes the log has in a range. A replica measures with it
	// the log that an earlier run has kept.
	Size func(Range) uint64
}

// StandbyCounts says what a replica does for standbys, or as one.
type StandbyCounts struct {
	Kept    uint64 // bytes of log that it keeps now only for standbys
	Fetched uint64 // bytes of entries that it has got from other standbys
	Missed  uint64 // fetches that have failed
}

// site is the state of a replica that concerns the standbys of its group.
type site struct {
	Site
	all  []standby     // the best source first
	conf *pb.ConfState // from which all was made
	term uint64        // in which all was made

	standbyLog
	fetcher
	parked []*pb.Message // fetches of other standbys whose entries have not come yet
	out    []*pb.Message // leave with the next Advance
	due    int64         // Mono at which Advance has work for standbys; 0 never

	kept, fetched, missed atomic.Uint64
}

// standby is what a leader knows of one standby. Other replicas know only its id.
type standby struct {
	id       uint64
	admitted uint64 // the entry from which on the other replicas know it
	fetches  bool   // it has announced that it fetches entries, and hands them out
	match    uint64
	streams  bool             // Raft sends to it without waiting for answers
	sent     uint64           // the last index in the appends that have left for it
	probed   int64            // Mono of the last probe with entries, unless it has streamed since
	owes     map[uint64]owing // by source
	snapshot uint64           // index of the last one that it was sent
}

// SetSite tells the replica which seats are standbys. Every replica of the group needs it.
func (r *Replica) SetSite(s Site) {
	sb := &r.site
	if len(s.Seats) == 0 {
		s.Log = 0
	}
	if !slices.Equal(s.Seats, sb.Seats) {
		sb.floor = 0 // it was that of other standbys
		r.wake()     // heartbeats bring the new one
	}
	sb.Site, sb.conf = s, nil
	r.edges.keep.Standby = s.Log
	if s.Log > 0 {
		sb.holds, sb.review = true, r.now.Mono+int64(checkpointEvery) // an earlier run may have kept log
	}
	if s.Log > 0 && s.Size != nil {
		r.edges.measure(s.Size)
	}
	r.listStandbys()
}

// SetSite calls [Replica.SetSite] in a later turn. Repeating the call costs little.
func (g *Group) SetSite(s Site) {
	old := g.site.Swap(&s)
	if old == nil {
		old = &Site{}
	}
	if !slices.Equal(old.Seats, s.Seats) || old.Log != s.Log || old.Sync != s.Sync {
		g.Go(func(Now) { g.replica.SetSite(*g.site.Load()) })
	}
}

// StandbyCounts returns the counts of the replica. It does not wait for a turn.
func (g *Group) StandbyCounts() StandbyCounts {
	sb := &g.replica.site
	return StandbyCounts{Kept: sb.kept.Load(), Fetched: sb.fetched.Load(), Missed: sb.missed.Load()}
}

// find returns a standby, or nil.
func (sb *site) find(id uint64) *standby {
	for i := range sb.all {
		if sb.all[i].id == id {
			return &sb.all[i]
		}
	}
	return nil
}

// listStandbys finds the replicas in the seats of standbys, if the configuration or the term has changed.
func (r *Replica) listStandbys() {
	sb := &r.site
	if sb.conf == r.confState && sb.term == r.term {
		return
	}
	if sb.term != r.term {
		sb.all = nil
	}
	sb.conf, sb.term = r.confState, r.term
	var ids []uint64
	for _, id := range r.confState.GetLearners() {
		if seat, ok := r.members.seatOf(id); ok && slices.Contains(sb.Seats, seat) {
			ids = append(ids, id)
			if sb.find(id) == nil {
				sb.all = append(sb.all, standby{id: id, admitted: r.members.seat(seat).Until, owes: map[uint64]owing{}})
			}
		}
	}
	sb.all = slices.DeleteFunc(sb.all, func(s standby) bool { return !slices.Contains(ids, s.id) })
	if r.followers.far = ids; sb.Sync {
		r.followers.far = nil
	}
}

// attendStandbys does the work for standbys at the end of an Advance, which has added the messages of eff
// from a position on.
func (r *Replica) attendStandbys(now Now, eff *Effects, from int) {
	sb := &r.site
	if len(sb.Seats) == 0 && len(sb.queue)+len(sb.parked)+len(sb.out) == 0 {
		sb.due = 0
		return
	}
	r.listStandbys()
	if r.role == raft.StateLeader {
		r.watchStandbys(now)
		r.emptyProbes(now, eff.Messages[from:])
		eff.Messages = r.hollowOut(now, eff.Messages, from)
	}
	for _, m := range eff.Messages[from:] {
		r.addStandbyNote(m)
	}
	sb.due = r.awaitFetches(now)
	if r.serveFetches(); len(sb.parked) > 0 && slices.ContainsFunc(eff.Writes, func(w StorageWrite) bool { return len(w.Write.Entries) > 0 }) {
		sb.due = now.Mono // the log may show the entries before they are on disk
	}
	eff.Messages = append(eff.Messages, sb.out...)
	clear(sb.out)
	sb.out = sb.out[:0]
}

// watchStandbys copies what Raft knows of the standbys.
func (r *Replica) watchStandbys(now Now) {
	sb := &r.site
	r.rn.WithProgress(func(id uint64, _ raft.ProgressType, pr trackerProgress) {
		if s := sb.find(id); s != nil {
			s.match, s.streams, s.snapshot = pr.Match, pr.State == tracker.StateReplicate, max(s.snapshot, pr.PendingSnapshot)
		}
	})
	r.findFloor()
	for i := range sb.all {
		if source := &sb.all[i]; !r.hears(source.id, now) {
			r.recall(source, 0)
		}
	}
}

// addStandbyNote fills fields that Raft does not use. A heartbeat has the floor of the log in LogTerm. Its
// answer has 1 in Vote if the replica is a standby that knows hollow appends.
func (r *Replica) addStandbyNote(m *pb.Message) {
	switch sb := &r.site; {
	case m.GetType() == pb.MsgHeartbeat && sb.floor != 0:
		m.LogTerm = new(sb.floor)
	case m.GetType() == pb.MsgHeartbeatResp && sb.find(r.opts.ID) != nil:
		m.Vote = new(uint64(1))
	}
}

// stepStandby sees each message before Raft does. It reports whether it has taken the message.
func (r *Replica) stepStandby(now Now, m *pb.Message) bool {
	sb := &r.site
	switch m.GetType() {
	case pb.MsgHeartbeat:
		if m.GetTerm() >= r.term && m.GetLogTerm() != 0 {
			sb.floor = m.GetLogTerm()
		}
		return false
	case pb.MsgHeartbeatResp:
		if s := sb.find(m.GetFrom()); s != nil && m.GetTerm() == r.term {
			s.fetches = m.GetVote() == 1
		}
		return false
	case pb.MsgApp:
		return len(sb.queue) > 0 && r.enqueue(pending{append: m})
	case MsgHollow, MsgFetch, MsgFetched, MsgMissed:
	default:
		return false
	}
	s, ok := decodeSpan(m)
	if !ok || r.members.retired(m.GetFrom()) {
		return true
	}
	r.listStandbys()
	switch m.GetType() {
	case MsgHollow:
		r.takeHollow(now, m, s)
	case MsgFetch:
		r.takeFetch(m, s)
	case MsgFetched:
		r.takeFetched(now, m, s)
	default:
		r.takeMissed(now, m, s)
	}
	return true
}
