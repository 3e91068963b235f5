package hosted

import (
	"context"
	"math"
	"slices"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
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
		led, err := h.Group.Status(ctx)
		if err != nil || led.Match == nil {
			continue
		}
		out.Leader, out.Protected, out.Waiting = tb.Realm.Process.Name, led.Protected, led.Held || h.awaitsCopy(c)
		out.Released = out.Sync && led.Gate.Open() && !c.BornSync
		var has uint64
		has, out.StandbysUp = standbysHave(&led, c.Standbys())
		measureLag(out, h.Log.Command, has, led.First, led.Commit, time.Now().UnixNano())
	}
	return out
}

// standbysHave returns the last entry that a majority of the standbys is known to have, and how many of them answer.
func standbysHave(led *cluster.Status, standbys []catalog.ServiceView) (entry uint64, up uint32) {
	has := make([]uint64, len(standbys))
	for i, svc := range standbys {
		for _, seat := range led.Seats {
			if seat.ID != svc.ReplicaID {
				continue
			}
			if has[i] = max(led.Match[seat.Replica], led.Match[seat.Learner]); led.Heard[seat.Replica] || led.Heard[seat.Learner] {
				up++
			}
		}
	}
	if len(has) == 0 {
		return 0, 0
	}
	slices.Sort(has)
	return has[(len(has)-1)/2], up
}

// measureLag describes the entries behind has, up to commit. The log has no holes from first on. Of a standby that lacks
// earlier entries, or that this leader has never heard, the lag is that of the whole log.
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
	out.LagMessages, out.LagBytes = messages*all/seen, bytes*all/seen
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
