package route

import (
	"cmp"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/memory"
)

// A follower with a full disk falls behind, but one without memory dies, and its other clusters with it. So one
// short server is enough for a refusal. That includes read replicas and standbys: if they dropped entries instead,
// they would miss the purge, and stay short for good.

// ShortOfMemory returns the error for a publisher to the target's store, or nil if its messages have room in memory.
func (t *Target) ShortOfMemory() *fault.Fault {
	return t.refusalIf(func(s *memory.Shortage) bool { return s.Stops(t.Store.ID) })
}

// MemoryRefusal returns the text of [Target.ShortOfMemory] for an endpoint, or "". Any server can tell.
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
	if f := t.ShortOfMemory(); f != nil {
		return f.Text
	}
	return ""
}

// ShortOfMemoryForLink is ShortOfMemory for a link from a store. The backlog of that source may be the cause. So a small
// destination continues until memory is spent, and also then if the source is large.
func (t *Target) ShortOfMemoryForLink(from string) *fault.Fault {
	return t.refusalIf(func(s *memory.Shortage) bool {
		if s.Blames(t.Store.ID) {
			return true
		}
		if !s.Reached(memory.Spent) {
			return false
		}
		_, source := t.finder.Realm.View().StoreNamed(from)
		return source == nil || !s.Blames(source.ID)
	})
}

// MemoryExhausted is ShortOfMemory for a worker that acknowledges as many messages as it publishes. Even that can fill
// the memory: its results may be larger, or a second durable may keep them. So a large store refuses them in the last stage.
func (t *Target) MemoryExhausted() *fault.Fault {
	return t.refusalIf(func(s *memory.Shortage) bool { return s.Reached(memory.Exhausted) && s.Blames(t.Store.ID) })
}

// refusalIf returns the refusal of the target's store if the shortage of one of its servers stops it. Otherwise it returns nil.
func (t *Target) refusalIf(stops func(*memory.Shortage) bool) *fault.Fault {
	server := t.shortServer(stops)
	if server == "" || t.keepsTopology() {
		return nil
	}
	return noMemory("store "+t.Store.Name+" takes no messages", server)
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

// MemorySpent returns the error for a request that may be part of a recovery, and so passes until memory is spent. It returns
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
