package leaders

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/control/placement"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/internal/state/realmnode"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/states"
)

// Options are what a Mover needs.
type Options struct {
	Process    *process.Process
	Engines    *datadir.Engines
	Peers      *peers.Peers
	Realm      *realmnode.Node
	Services   *hosted.Table
	Finder     *route.Finder
	StartLoads *states.StartLoads
	Data       string         // the data directory
	Elected    process.Signal // a service on this server has become a leader
}

// Mover moves leaderships. Its methods may be called concurrently.
type Mover struct {
	Options
	Steady   atomic.Int64         // placement.Steady; tests shorten it
	Yielding process.Busy[uint64] // by the id of the cluster: see yield.go

	chosen        chosen
	disks         disks
	memoryChanged process.Signal
	evicting      process.Busy[uint64] // by the id of the cluster
	parts         atomic.Pointer[[]placement.Part]
}

// New returns a Mover that answers other servers.
func New(o Options) *Mover {
	mv := &Mover{Options: o, memoryChanged: process.NewSignal()}
	mv.Steady.Store(int64(placement.Steady))
	diskCall.Serve(o.Peers, mv.onDisk)
	partsCall.Serve(o.Peers, mv.onParts)
	moveCall.Serve(o.Peers, func(ctx context.Context, m placement.Move) (peers.None, error) {
		return peers.None{}, mv.onMove(ctx, m)
	})
	chosenCall.Serve(o.Peers, func(_ context.Context, c choice) (peers.None, error) {
		mv.chosen.note(c.Cluster, c.Term)
		return peers.None{}, nil
	})
	return mv
}

// Start begins to watch the disks, the memory and the leaders.
func (mv *Mover) Start() {
	mv.Process.Run(mv.watchSpace, mv.watchDisks, mv.watchMemory, mv.placeLeaders, mv.yieldLeads)
}

const (
	// catchUpTime is how long a leader waits for the service that is to lead.
	catchUpTime = 5 * time.Second
	// catchUpEvery is how often it looks how far that service is.
	catchUpEvery = 10 * time.Millisecond
)

// Lead moves the leadership of one cluster, or of one part, to the service that an operator has chosen.
func (mv *Mover) Lead(ctx context.Context, m *perdurepb.LeadClusterRequest) (*perdurepb.LeadClusterResponse, error) {
	t, err := mv.Finder.ClusterTarget(m.GetCluster())
	if err != nil {
		return nil, fault.Of(err)
	}
	names := make([]string, len(t.Cluster.Services))
	for i, svc := range t.Cluster.Services {
		names[i] = svc.Name
	}
	i := slices.Index(names, m.GetService())
	if slices.ContainsFunc(t.Cluster.Readers, func(svc catalog.ServiceView) bool { return svc.Name == m.GetService() }) {
		return nil, fault.Newf(perdurepb.Reason_REASON_CANNOT_LEAD, "service %s of cluster %s is a read replica, and cannot lead; give it a vote first: remove voter: false from the realm definition", m.GetService(), t.Cluster.Name)
	}
	if i < 0 {
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "cluster %s has no service %q%s", t.Cluster.Name, m.GetService(), fault.Suggest(m.GetService(), names))
	}
	to := &t.Cluster.Services[i]
	if to.NoLead {
		return nil, fault.Newf(perdurepb.Reason_REASON_CANNOT_LEAD, "service %s of cluster %s has weight 0, and does not lead; give it a weight in the realm definition first", to.Name, t.Cluster.Name)
	}
	r := &perdurepb.LeadClusterResponse{Server: to.ServerName}
	if other := t.Cluster.Preferred(); other != nil && other != to {
		r.Preferred = other.Name
	}
	if to.ReplicaID == t.Service.Seat {
		if err := t.Confirm(ctx); err != nil {
			return nil, fault.Of(err)
		}
		if !t.Service.Group.Leads() {
			return nil, t.NotLeader()
		}
		_, term := t.Service.Group.Leader()
		mv.chosen.note(t.Cluster.ID, term)
		return r, nil
	}
	ctx, cancel := process.BeforeDeadline(ctx)
	defer cancel()
	if err := mv.awaitHeir(ctx, t.Cluster, t.Service, to); err != nil {
		return nil, t.Fault(err)
	}
	// The next leader must know of the choice before it leads. Otherwise it would obey a request of the server that
	// spreads the leaders, which may have heard of the election and not of the choice.
	_, term := t.Service.Group.Leader()
	mv.choose(ctx, to.ServerID, choice{t.Cluster.ID, term + 1})
	withdraw := func() { mv.choose(context.WithoutCancel(ctx), to.ServerID, choice{Cluster: t.Cluster.ID}) }
	if err := mv.handTo(ctx, t.Cluster, t.Service, to); err != nil {
		withdraw()
		return nil, t.Fault(err)
	}
	next := mv.Finder.NextLeader(t.Cluster)
	if next.GetServer() == to.ServerName {
		_, term := t.Service.Group.Leader()
		mv.chosen.note(t.Cluster.ID, term) // this server reports it, too: the call to the other may fail
		mv.choose(ctx, to.ServerID, choice{t.Cluster.ID, term})
		return r, nil
	}
	if next != nil { // another service has won the election
		withdraw()
	}
	f := fault.Newf(perdurepb.Reason_REASON_NOT_LEADER, "server %s has handed over the leadership of cluster %s, and does not know yet who leads", mv.Process.Name, t.Cluster.Name)
	f.Leader = next
	return nil, f
}

// choice says that an operator has chosen the leader of a cluster in a term. Term 0 withdraws that.
type choice struct {
	Cluster uint64 `json:"cluster,string"`
	Term    uint64 `json:"term,string"`
}

const chosenCall = peers.Call[choice, peers.None](peers.CallChosen)

// choose tells a server that an operator has chosen its service. A server that does not answer cannot take over
// either, and handTo reports that.
func (mv *Mover) choose(ctx context.Context, server uint64, c choice) {
	ctx, cancel := context.WithTimeout(ctx, peers.StatusTimeout)
	defer cancel()
	_, _ = chosenCall.Ask(ctx, mv.Peers, server, c)
}

// moveLead hands the leadership of a cluster from the service h to another one. It does
// so only when that service keeps up, so publishers wait no longer than they do when a
// server stops. The error is a fault that says why leadership stays.
func (mv *Mover) moveLead(ctx context.Context, c *catalog.ClusterView, h *hosted.Member, to *catalog.ServiceView) error {
	if disk, err := mv.askDisk(ctx, to.ServerID, c.Durability); err == nil && disk.Shunned {
		return stillLeads(c, h, "the disk of server %s is slow, or was so within %v", to.ServerName, placement.ShunnedFor)
	}
	if err := mv.awaitHeir(ctx, c, h, to); err != nil {
		return err
	}
	return mv.handTo(ctx, c, h, to)
}

// stillLeads returns the fault that says why the leadership stays with h.
func stillLeads(c *catalog.ClusterView, h *hosted.Member, format string, args ...any) error {
	f := fault.Newf(perdurepb.Reason_REASON_CANNOT_LEAD, format, args...)
	f.Text = "service " + h.Name + " still leads cluster " + c.Name + ": " + f.Text
	return f
}

// awaitHeir waits until a service keeps up with h, and may take over.
func (mv *Mover) awaitHeir(ctx context.Context, c *catalog.ClusterView, h *hosted.Member, to *catalog.ServiceView) error {
	stays := func(format string, args ...any) error { return stillLeads(c, h, format, args...) }
	if what := mv.Services.Occupied.Of(c.ID); what != "" {
		return stays("the cluster is being %s; try again after that", what)
	}
	if f := mv.StartLoads.Refuses(c); f != nil {
		return stays("%s", f.Text)
	}
	if mv.Peers.Shortages.Of(to.ServerID, c.Durability) {
		return stays("the disk of server %s is nearly full; make room there first", to.ServerName)
	}
	catchUp, cancel := context.WithTimeout(ctx, catchUpTime)
	defer cancel()
	var all uint64 // the last entry that was committed when this began
	for {
		st, err := h.Group.Status(catchUp)
		if err != nil && catchUp.Err() == nil {
			return err
		}
		if err == nil {
			if st.Role != "leader" {
				return cluster.ErrNotLeader
			}
			if all == 0 {
				all = st.Commit
			}
			i := slices.IndexFunc(st.Seats, func(seat cluster.Seat) bool { return seat.ID == to.ReplicaID })
			switch {
			case i < 0 || st.Joint || slices.ContainsFunc(st.Seats, func(seat cluster.Seat) bool { return seat.Learner != 0 && c.Votes(seat.ID) }):
				return stays("a service of the cluster is getting a new replica; try again when perdure status shows that all have a vote")
			case !st.Heard[st.Seats[i].Replica] || mv.Peers.Down()[to.ServerID]:
				return stays("service %s on server %s does not run, or does not answer; see perdure status", to.Name, to.ServerName)
			case st.Match[st.Seats[i].Replica] >= all:
				return nil
			}
			err = stays("service %s on server %s is %d entries behind; try again later", to.Name, to.ServerName, all-st.Match[st.Seats[i].Replica])
		} else {
			err = stays("it did not answer in time")
		}
		if !process.Pause(catchUp, catchUpEvery) {
			return err
		}
	}
}

// handTo transfers leadership to a service that keeps up.
func (mv *Mover) handTo(ctx context.Context, c *catalog.ClusterView, h *hosted.Member, to *catalog.ServiceView) error {
	ctx, cancel := context.WithTimeout(ctx, handOverTime)
	defer cancel()
	if err := h.Group.HandOver(ctx, map[uint64]int{to.ReplicaID: 1}); err != nil || h.Group.Leads() {
		return stillLeads(c, h, "service %s on server %s did not take over in time; try again", to.Name, to.ServerName)
	}
	mv.Process.Logger.Info("leadership handed over", "cluster", h.Cluster, "service", h.Name, "to", to.Name, "on", to.ServerName)
	return nil
}
