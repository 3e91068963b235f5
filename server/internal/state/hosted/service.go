package hosted

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/raftlog"
	"github.com/perdure/perdure/internal/histogram"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/base/submit"
	"github.com/perdure/perdure/server/service"
)

// Member is one persistence service on this server: a replica of its cluster's group. Only the reconciler sets
// its fields, and only before other goroutines see it. To try a start again, it makes a copy.
type Member struct {
	Cluster uint64               // id
	Known   *catalog.ClusterView // its cluster when the service was made
	Epoch   uint16               // of the cluster
	Tuning  realm.Tuning

	Name       string // of the service
	Seat       uint64 // in the group: the replica id that the realm assigned
	Replica    uint64 // that has the seat; another one if it took over
	Copy       uint64 // its number in the log engine
	Durability realm.Durability
	Late       bool // it was not there when its group began

	// These are nil while it does not run.
	Group      *cluster.Group
	Core       *service.Core
	Log        *raftlog.Log
	Publishing *histogram.Histogram // times of batches

	Opened   chan struct{} // closed when the group is set, or the replica did not start
	Err      error         // why it does not run
	Previous error         // why the previous attempt to start it failed
	Waiting  string        // the condition for its start
	Mending  bool          // that condition is the repair of an entry, and nothing else keeps its log out

	*Progress
}

// Progress is what changes while a service exists. Its copies share it, and any goroutine may use it.
type Progress struct {
	Reader    atomic.Bool                         // whether it is a read replica
	hasStores atomic.Bool                         // see Defined
	risen     atomic.Bool                         // see Risen
	Revision  atomic.Uint64                       // of the definition that the service is known to have applied
	Suspended atomic.Bool                         // whether the cluster is suspended, as this replica has applied it
	ReadOnly  atomic.Pointer[ReadOnlyStoresSince] // as this replica has applied it
	Settled   atomic.Bool                         // whether the others are known to count on this replica
	Needs     atomic.Pointer[Need]                // the condition for a new replica; set while it is lost
	Resizing  atomic.Uint64                       // the revision whose services the group was told to have

	// Of a service that leads.
	Judged     atomic.Pointer[catalog.View] // the view for which it has computed the read-only stores
	Unadopted  atomic.Pointer[[]string]     // the durables of the definition that the cluster lacks, and why
	Changing   atomic.Pointer[string]       // how far a change of the durability is
	Stall      Stall                        // of a change of services
	Standstill Standstill                   // of workers at a full store
	Saved      atomic.Pointer[SavedStores]  // its last attempt to set stores aside
	trail      trail                        // for the lag of its standbys
}

// NewService returns a service of a cluster that does not run yet. id is the replica that has its seat.
func NewService(c *catalog.ClusterView, s *catalog.ServiceView, id uint64) *Member {
	return &Member{
		Cluster: c.ID, Known: c, Epoch: c.Epoch, Tuning: c.Tuning,
		Seat: s.ReplicaID, Replica: id, Copy: datadir.CopyID(c.ID, id), Name: s.Name, Late: s.Late, Durability: s.Durability,
		Progress: new(Progress),
	}
}

// Running reports whether the service's replica has started, and has not stopped.
func (h *Member) Running() bool { return h.Group != nil && h.Group.Err() == nil }

// Leads reports whether the service leads its cluster, in its own opinion.
func (h *Member) Leads() bool { return h.Running() && h.Group.Leads() }

// Yields reports whether a running service leaves the leadership and the clients to others, because it has
// weight 0. If only such services may have a vote, as after a forced quorum, it does the work itself.
func (h *Member) Yields(c *catalog.ClusterView) bool {
	light, own := 0, false
	for i := range c.Services {
		if svc := &c.Services[i]; svc.NoLead {
			light, own = light+1, own || svc.Name == h.Name
		}
	}
	if !own {
		return false
	}
	voters := len(h.Group.Voters())
	return voters == 0 || voters > light
}

// votes reports whether the service's replica runs and has a vote, as far as it knows.
func (h *Member) votes() bool { return h.Running() && slices.Contains(h.Group.Voters(), h.Replica) }

// Joined reports whether the service's replica runs, and is the member of its group that it is to
// be.
func (h *Member) Joined() bool {
	return h.votes() || h.Reader.Load() && h.Running() && h.Group.Learns()
}

// Defined reports whether the service has applied a definition. Before that, a new cluster has no stores.
func (h *Member) Defined() bool {
	return h.hasReached(&h.hasStores, func() bool { return h.Core.Revision() > 0 })
}

// Risen reports whether the service has the level at which it may serve clients.
func (h *Member) Risen() bool {
	return h.hasReached(&h.risen, func() bool { return h.Core.Level() >= cluster.MinimumLevel })
}

// hasReached reports a fact that stays true. It asks the group only until known is set.
func (h *Member) hasReached(known *atomic.Bool, fact func() bool) bool {
	if known.Load() {
		return true
	}
	ctx, cancel := context.WithTimeout(context.Background(), submit.Timeout)
	defer cancel()
	_ = h.Group.Do(ctx, func(cluster.Now) { known.Store(fact()) }) // after an error the fact is not known, and the client tries again
	return known.Load()
}

// Stranded reports whether the service has a new replica that has no vote yet, as far as it
// knows, and no leader that could give it one.
func (h *Member) Stranded() bool {
	if h.Replica == h.Seat || h.Reader.Load() || !h.Running() || slices.Contains(h.Group.Voters(), h.Replica) {
		return false
	}
	leader, _ := h.Group.Leader()
	return leader == 0
}

// Unplaced says what of its definition the cluster of a leader does not have yet, and why.
func (h *Member) Unplaced() (notes []string) {
	if text := h.Changing.Load(); text != nil {
		notes = append(notes, *text)
	}
	if list := h.Unadopted.Load(); list != nil {
		notes = append(notes, *list...)
	}
	return notes
}

// Subscriber describes an open subscription, for the list of clients.
type Subscriber struct {
	Durable string
	Service *Member
	ID      uint64 // of the subscription
}

// BrowseBatches is how many batches are looked for in one turn of the group.
const BrowseBatches = 64
