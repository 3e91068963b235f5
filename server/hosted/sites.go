package hosted

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/standby"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/store"
)

const (
	// lagEntries and lagBytes bound what a status reads of a standby's lag. Of a larger lag it reads a sample.
	lagEntries, lagBytes = 2048, 4 << 20
	// nearEntries bounds the search for an entry with a time. Changes of members have none.
	nearEntries = 16
)

// SitesOf describes the sites of a cluster, or returns nil if it has none. Only the leader's server knows the
// protection and the lag.
func (tb *Table) SitesOf(ctx context.Context, c *catalog.ClusterView) *perdurepb.ClusterSites {
	if !c.HasSites() {
		return nil
	}
	out := &perdurepb.ClusterSites{
		Cluster: c.Name, PartOf: c.PartOf, Active: c.Active, Standby: c.StandbySite, Sync: c.Standby == realm.StandbySync,
		Switching: c.Switching, Beginning: c.Beginning != nil, StandbyLog: uint64(c.StandbyLog), Standbys: uint32(len(c.Standbys())),
	}
	for _, h := range tb.Of(c.ID) {
		if !h.Leads() && !h.Held() {
			continue
		}
		s, ok := h.watchStandbys(ctx, c)
		if !ok {
			continue
		}
		out.Leader, out.StandbysUp, out.Copying = tb.Realm.Process.Name, s.up, s.copying
		out.Protected, out.Waiting = s.Protected && s.has >= s.Commit, s.Held || h.awaitsCopy(c)
		out.Released = out.Sync && s.Gate.Open() && !c.BornSync
		now := time.Now()
		measureLag(out, h.Log.Command, s.has, s.First, s.Commit, now.UnixNano())
		boundLag(out, &s, createdAt(tb.Realm.View(), c), now)
	}
	standby.Judge(out)
	return out
}

// standbys is what a leader knows of a majority of its standbys.
type standbys struct {
	has     uint64 // the last entry that it is known to have
	up      uint32 // how many standbys answer
	copying bool   // the log cannot bring it up to date, or it has not got its first copy
}

func standbysOf(led *cluster.Status, services []catalog.ServiceView) (s standbys) {
	if len(services) == 0 {
		return s
	}
	has, follow := make([]uint64, len(services)), 0
	for i, svc := range services {
		at := slices.IndexFunc(led.Seats, func(seat cluster.Seat) bool { return seat.ID == svc.ReplicaID })
		if at < 0 {
			continue
		}
		seat := led.Seats[at]
		id := cmp.Or(seat.Learner, seat.Replica) // a replica that is being replaced has lost what it acknowledged
		if has[i] = led.Match[id]; led.Heard[id] {
			s.up++
		}
		if !led.Snapshot[id] && (has[i] == 0 || has[i]+1 >= led.First && (seat.Learner == 0 || has[i] >= seat.Until)) {
			follow++
		}
	}
	slices.Sort(has)
	s.has, s.copying = has[(len(has)-1)/2], 2*follow <= len(services)
	return s
}

// boundLag corrects a lag that measureLag could not read completely. Without a mark, the standbys may lack all that the
// cluster has had since it was created.
func boundLag(out *perdurepb.ClusterSites, s *sighting, created, now time.Time) {
	freed := s.has+1 < s.First
	if !freed && (!out.LagEstimated || s.since == nil) {
		return
	}
	if s.since != nil {
		out.LagMessages, out.LagBytes, created = s.now.messages-s.since.messages, s.now.bytes-s.since.bytes, s.since.at
	} else {
		out.LagMessages, out.LagBytes = s.now.messages, max(out.LagBytes, s.now.bytes, s.held)
	}
	if out.LagEstimated = false; freed {
		out.LagMs = max(out.LagMs, uint64(max(now.Sub(created), 0).Milliseconds()))
	}
}

// createdAt returns the time of the revision that created a cluster, or of the oldest later one that the view has.
func createdAt(v *catalog.View, c *catalog.ClusterView) time.Time {
	for _, r := range v.History {
		if r.Number >= c.CreatedRevision {
			return time.Unix(0, r.Stamp)
		}
	}
	return time.Now()
}

// measureLag describes the entries behind has, up to commit, as far as the log has them. It has no holes from first on.
func measureLag(out *perdurepb.ClusterSites, read func(index uint64) ([]byte, error), has, first, commit uint64, now int64) {
	open := func(index uint64) (stamp int64, messages, bytes uint64) {
		data, err := read(index)
		stamp, commands, ok := cluster.ReadEntry(data)
		if err != nil || !ok {
			return 0, 0, 0
		}
		for _, c := range commands {
			messages += uint64(store.MessagesIn(c))
		}
		return stamp, messages, uint64(len(data))
	}
	for i := has; i > 0 && has-i < nearEntries && out.LastEntry == 0; i-- {
		out.LastEntry, _, _ = open(i)
	}
	from := max(has+1, first)
	if out.LagEntries = commit - min(has, commit); from > commit {
		return
	}
	for i := from; i <= commit && i-from < nearEntries; i++ {
		if stamp, _, _ := open(i); stamp != 0 {
			out.LagMs = uint64(max(now-stamp, 0) / int64(time.Millisecond))
			break
		}
	}
	all := commit - from + 1
	stride := strideOver(all)
	var seen, messages, bytes uint64
	for ; seen < min(all, lagEntries) && bytes < lagBytes; seen++ {
		_, m, b := open(from + seen*stride%all)
		messages, bytes = messages+m, bytes+b
	}
	out.LagMessages, out.LagBytes, out.LagEstimated = messages*all/seen, bytes*all/seen, seen < all
}

// strideOver returns a length of steps that visit each of n places once. It is near the golden section of n, so the
// first steps are spread over all places.
func strideOver(n uint64) uint64 {
	for stride := uint64(float64(n) / math.Phi); ; stride++ {
		a, b := n, stride
		for b != 0 {
			a, b = b, a%b
		}
		if a == 1 {
			return stride
		}
	}
}
