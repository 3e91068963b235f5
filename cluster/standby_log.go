package cluster

// A standby that needs a snapshot gets the whole backlog over the WAN again. So every replica keeps the log
// from the floor on: the first entry that some standby lacks. It keeps at most Site.Log bytes, however
// long a standby is silent. Standbys keep it too, because they fetch from each other.
//
// The leader tells the floor with its heartbeats. A new leader continues with that floor until it knows the
// position of each standby. A replica that has started knows no floor, and keeps all that it has.

// standbyLog is a replica's part in keeping log for standbys.
type standbyLog struct {
	floor  uint64 // 0 if it is unknown
	holds  bool   // the log may have entries only for standbys
	review int64  // Mono at which to look whether they are still needed
}

// findFloor sets the floor of a leader.
func (r *Replica) findFloor() {
	sb := &r.site
	floor := r.applied + 1
	for i := range sb.all {
		switch at := max(sb.all[i].match, sb.all[i].snapshot); {
		case at == 0:
			floor = min(floor, max(sb.floor, 1))
		case at+1 >= r.edges.first: // otherwise it needs a snapshot anyway
			floor = min(floor, at+1)
		}
	}
	sb.floor = floor
}

// standbyFirst lowers a first index to what the standbys need.
func (r *Replica) standbyFirst(first uint64) uint64 {
	sb := &r.site
	if sb.Log == 0 {
		return first
	}
	needed := max(r.edges.first, sb.floor, r.edges.behind(sb.Log)+1)
	if needed >= first || r.opts.space() != SpaceEnough || sb.Tight != nil && sb.Tight() {
		return first
	}
	return needed
}

// keepForStandbys returns the first index of a checkpoint, which would be first without standbys.
func (r *Replica) keepForStandbys(now Now, first uint64) uint64 {
	sb := &r.site
	needed := r.standbyFirst(first)
	sb.holds, sb.review = needed < first, now.Mono+int64(checkpointEvery)
	sb.kept.Store(r.edges.between(needed, first))
	return needed
}

// releasesStandbyLog reports whether a checkpoint would free log that was kept for standbys. An idle
// group has no other reason for one.
func (r *Replica) releasesStandbyLog(now Now) bool {
	sb := &r.site
	if !sb.holds || now.Mono < sb.review {
		return false
	}
	sb.review = now.Mono + int64(checkpointEvery)
	if r.installs || r.applied != r.edges.checkpoint {
		return false
	}
	return r.keepForStandbys(now, r.firstIndex(now)) > r.edges.first
}

// deadline returns when Advance has work for standbys, or 0. It also concerns a quiet replica.
func (sb *site) deadline() int64 {
	if sb.holds {
		return earliest(sb.due, sb.review)
	}
	return sb.due
}

// measureSteps bounds the marks for the log of an earlier run.
const measureSteps = 1024

// measure adds marks for the entries that the log had when the replica started. Otherwise each restart
// would let the log grow by Site.Log again. The totals of these marks wrap around; only differences count.
func (e *edges) measure(size func(Range) uint64) {
	if e.loaded < e.first {
		return
	}
	step := (e.loaded-e.first)/measureSteps + 1
	marks := make([]mark, (e.loaded-e.first)/step+1)
	index, total := e.loaded, uint64(0)
	for i := len(marks) - 1; i >= 0; i-- {
		from := index - min(step, index-e.first+1)
		total -= size(Range{from + 1, index + 1})
		marks[i], index = mark{from, total}, from
	}
	e.marks, e.loaded = append(marks, e.marks...), 0
}

// between returns about how many bytes of applied entries lie from one index on and below another.
func (e *edges) between(lo, hi uint64) uint64 {
	before := func(index uint64) uint64 {
		for _, m := range e.marks {
			if m.index+1 >= index {
				return m.total
			}
		}
		return e.total
	}
	if lo >= hi {
		return 0
	}
	return before(hi) - before(lo)
}
