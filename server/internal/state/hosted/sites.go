package hosted

import (
	"cmp"
	"context"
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
	// lagEntries and lagBytes bound what a status reads of a standby's lag. The trail bounds a larger lag.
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
		if !measureLag(out, h.Log.Command, s.has, s.First, s.Commit, now.UnixNano()) {
			boundLag(out, &s, createdAt(tb.Realm.View(), c), now)
		}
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
	if s.since != nil {
		out.LagMessages, out.LagBytes, created = s.now.messages-s.since.messages, s.now.bytes-s.since.bytes, s.since.at
	} else {
		out.LagMessages, out.LagBytes = max(out.LagMessages, s.now.messages), max(out.LagBytes, s.now.bytes, s.held)
	}
	if s.has+1 < s.First {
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
// It reports whether it has read all of them.
func measureLag(out *perdurepb.ClusterSites, read func(index uint64) ([]byte, error), has, first, commit uint64, now int64) (whole bool) {
	for i := has; i > 0 && has-i < nearEntries && out.LastEntry == 0; i-- {
		e, _ := openEntry(read, i) // the log may have freed it
		out.LastEntry = e.stamp
	}
	from := max(has+1, first)
	if out.LagEntries = commit - min(has, commit); from > commit {
		return has+1 >= first
	}
	for i := from; i <= commit && i-from < nearEntries; i++ {
		if e, _ := openEntry(read, i); e.stamp != 0 {
			out.LagMs = uint64(max(now-e.stamp, 0) / int64(time.Millisecond))
			break
		}
	}
	for i := from; i <= commit; i++ {
		e, err := openEntry(read, i)
		if err != nil || i-from == lagEntries || out.LagBytes >= lagBytes {
			return false
		}
		out.LagMessages, out.LagBytes = out.LagMessages+e.messages, out.LagBytes+e.bytes
	}
	return has+1 >= first
}

// entry has the time of an entry, and how much it brings. It is zero for a change of members.
type entry struct {
	stamp           int64
	messages, bytes uint64
}

func openEntry(read func(index uint64) ([]byte, error), index uint64) (entry, error) {
	data, err := read(index)
	stamp, commands, ok := cluster.ReadEntry(data)
	if err != nil || !ok {
		return entry{}, err
	}
	e := entry{stamp: stamp, bytes: uint64(len(data))}
	for _, c := range commands {
		e.messages += uint64(store.MessagesIn(c))
	}
	return e, nil
}
