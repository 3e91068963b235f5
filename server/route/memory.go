package route

import (
	"cmp"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/memory"
)

// A follower with a full disk falls behind, but one without memory dies, and its other clusters with it. So one
// short server is enough for a refusal. That includes read replicas and standbys: if they dropped entries instead,
// they would miss the purge, and stay short for good.

// ShortOfMemory returns the error for a publisher to the target's store, or nil if its messages have room in memory.
func (t *Target) ShortOfMemory() *fault.Fault {
	server := t.shortServer(func(s *memory.Shortage) bool { return s.Stops(t.Store.ID) })
	if server == "" || t.keepsTopology() {
		return nil
	}
	return noMemory("store "+t.Store.Name+" takes no messages", server)
}

// ShortOfMemoryForLink is ShortOfMemory for a link. The backlog of its source may be the cause, so a small destination
// continues until the last stage.
func (t *Target) ShortOfMemoryForLink() *fault.Fault {
	server := t.shortServer(func(s *memory.Shortage) bool { return s.Blames(t.Store.ID) || s.Reached(memory.Spent) })
	if server == "" {
		return nil
	}
	return noMemory("store "+t.Store.Name+" takes no messages", server)
}

// MemorySpent returns the error for a request that may be part of a recovery, and so passes until the last stage. It returns
// nil before that stage. what names such requests.
func (t *Target) MemorySpent(what string) *fault.Fault {
	server := t.shortServer(func(s *memory.Shortage) bool { return s.Reached(memory.Spent) })
	if server == "" {
		return nil
	}
	return noMemory("cluster "+t.Cluster.Name+" takes no "+what, server)
}

func noMemory(refusal, server string) *fault.Fault {
	return fault.Newf(perdurepb.Reason_REASON_STORE_FULL,
		"%s now: server %s is short of memory; acknowledge or purge messages, or give the server more memory", refusal, server)
}

// shortServer returns a server of the target's cluster whose shortage stops a request, or "".
func (t *Target) shortServer(stops func(*memory.Shortage) bool) string {
	fd := t.finder
	if stops(fd.Process.Memory.Shortage()) {
		return fd.Process.Name
	}
	if !fd.Peers.Shortages.Any.Load() {
		return ""
	}
	c := cmp.Or(fd.Realm.View().ClusterByID(t.Cluster.ID), t.Cluster) // a stream may be older than some members
	for _, svc := range c.Present() {
		if stops(fd.Peers.Shortages.Memory(svc.ServerID)) {
			return svc.ServerName
		}
	}
	return ""
}

// keepsTopology reports whether the target's store has the topology of a virtual host. A door must write there to delete a queue.
func (t *Target) keepsTopology() bool {
	host := t.finder.Realm.View().Realm.VirtualStores()[t.Store.Name]
	if host == nil {
		return false
	}
	_, topology, _ := host.Stores()
	return t.Store.Name == topology
}
