package hosted

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/state/realmnode"
)

// Options are what a Table needs.
type Options struct {
	Engines *datadir.Engines
	Peers   *peers.Peers
	Realm   *realmnode.Node
}

// Table has the services of this server. Its methods may be called concurrently.
type Table struct {
	Options
	Occupied Occupations

	services      atomic.Pointer[services] // replaced as a whole, never modified
	savedRevision atomic.Uint64            // of a view that is on disk; see savedSwitch
	arrivedStores sync.Map                 // from an arrival to the id of its replica
}

// New returns an empty table.
func New(o Options) *Table {
	tb := &Table{Options: o}
	tb.Set(nil)
	clustersCall.Serve(o.Peers, tb.clusterStates)
	return tb
}

// services are this server's services, as a list and indexed.
type services struct {
	list      []*Member
	byReplica map[[2]uint64]*Member // cluster, replica
	byCluster map[uint64][]*Member
}

func newServices(list []*Member) *services {
	s := &services{list: list, byReplica: make(map[[2]uint64]*Member, len(list)), byCluster: make(map[uint64][]*Member, len(list))}
	for _, h := range list {
		s.byReplica[[2]uint64{h.Cluster, h.Seat}] = h
		s.byCluster[h.Cluster] = append(s.byCluster[h.Cluster], h)
	}
	return s
}

// find returns a service, or nil.
func (s *services) find(cluster, replica uint64) *Member {
	return s.byReplica[[2]uint64{cluster, replica}]
}

// Of returns this server's services of a cluster.
func (tb *Table) Of(cluster uint64) []*Member { return tb.services.Load().byCluster[cluster] }

// Find returns this server's service for a replica of a cluster, or nil. A service that
// changes its durability, or becomes a read replica, has two replicas here. Until the new one
// has joined the group, the old one does the work, and find returns it.
func (tb *Table) Find(cluster, replica uint64) *Member {
	all := tb.services.Load()
	h := all.find(cluster, replica)
	if h == nil || !h.Late || h.Joined() {
		return h
	}
	for _, other := range all.byCluster[cluster] {
		if other.Name == h.Name && other.votes() {
			return other
		}
	}
	return h
}

// At returns the service in a seat, or nil. Unlike find, it never returns the other replica of the same service.
func (tb *Table) At(cluster, seat uint64) *Member { return tb.services.Load().find(cluster, seat) }

// All returns the services. The caller must not change the list.
func (tb *Table) All() []*Member { return tb.services.Load().list }

// Appended returns a number that changes when a service appends to its log.
func (tb *Table) Appended() (sum uint64) {
	for _, h := range tb.All() {
		if h.Running() {
			last, _ := h.Log.LastIndex() // it never fails
			sum += last
		}
	}
	return sum
}

// Set replaces the services. Only the reconciler calls it.
func (tb *Table) Set(list []*Member) { tb.services.Store(newServices(list)) }

// LeaderHere returns the service on this server that leads a cluster, or nil.
func (tb *Table) LeaderHere(cluster uint64) *Member {
	for _, h := range tb.Of(cluster) {
		if h.Leads() {
			return h
		}
	}
	return nil
}

// PassEvery is how often a server retries what failed.
const PassEvery = time.Second
