package route

import (
	"cmp"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/cause"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/memory"
)

// A follower with a full disk falls behind, but one without memory dies, and its other clusters with it. So one
// short server is enough for a refusal. That includes read replicas and standbys: if they dropped entries instead,
// they would miss the purge, and stay short for good.

// memoryRefusal returns the error for a write that has no room in memory, or nil.
func (t *Target) memoryRefusal(w Write) *fault.Fault {
	row := &admission[w]
	if row.memory == nil {
		return nil
	}
	server := t.shortServer(row.memory)
	switch {
	case server == "":
		return nil
	case row.refused != "":
		return noMemory("cluster "+t.Cluster.Name+" takes no "+row.refused, server)
	}
	return noMemory("store "+t.Store.Name+" takes no messages", server)
}

// MemoryRefusal says why a publish to an endpoint has no room in memory, or returns "". Any server can tell.
func (fd *Finder) MemoryRefusal(endpoint string) string {
	v := fd.Realm.View()
	e, ok := v.Endpoints[endpoint]
	if !ok {
		return ""
	}
	t := &Target{finder: fd}
	t.Cluster, t.Store = v.Store(e.StoreID)
	if t.Store == nil {
		return ""
	}
	if f := t.exceptTopology(Publish, t.memoryRefusal(Publish)); f != nil {
		return f.Text
	}
	return ""
}

// KeysOfStore returns how many automatic keys each store of the target's cluster may keep, or 0 if no server limits them.
func (t *Target) KeysOfStore() (least uint64) {
	obey := func(s *memory.Shortage) {
		if s.LimitsKeys() && (least == 0 || s.Keys < least) {
			least = s.Keys
		}
	}
	obey(t.finder.Process.Memory.Shortage())
	for _, svc := range t.Cluster.Present() {
		obey(t.finder.Peers.Shortages.Memory(svc.ServerID))
	}
	return least
}

func noMemory(refusal, server string) *fault.Fault {
	return fault.Newf(perdurepb.Reason_REASON_STORE_FULL,
		"%s now: server %s is short of memory; acknowledge or purge messages, or restart the server with more memory", refusal, server).Because(cause.Memory)
}

// shortServer returns a server of the target's cluster whose shortage stops a request, or "".
func (t *Target) shortServer(stops memoryRule) string {
	fd := t.finder
	if stops(t, fd.Process.Memory.Shortage()) {
		return fd.Process.Name
	}
	if !fd.Peers.Shortages.Any.Load() {
		return ""
	}
	c := cmp.Or(fd.Realm.View().ClusterByID(t.Cluster.ID), t.Cluster) // a stream may be older than some members
	for _, svc := range c.Present() {
		if stops(t, fd.Peers.Shortages.Memory(svc.ServerID)) {
			return svc.ServerName
		}
	}
	return ""
}

// keepsTopology reports whether the target's store has the topology of a virtual host.
func (t *Target) keepsTopology() bool {
	host := t.finder.Realm.View().Realm.VirtualStores()[t.Store.Name]
	if host == nil {
		return false
	}
	_, topology, _ := host.Stores()
	return t.Store.Name == topology
}
