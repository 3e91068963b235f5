package reconcile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/raftlog"
	"github.com/perdure/perdure/internal/histogram"
	"github.com/perdure/perdure/internal/longlock"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/control/repair"
	"github.com/perdure/perdure/server/internal/control/traces"
	"github.com/perdure/perdure/server/internal/control/transfer"
	"github.com/perdure/perdure/server/internal/control/upkeep"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/internal/state/realmnode"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/server/states"
	"github.com/perdure/perdure/store"
)

// Options are what a Reconciler needs.
type Options struct {
	Process        *process.Process
	Engines        *datadir.Engines
	Seats          *datadir.Seats
	Identity       *datadir.Identity
	Peers          *peers.Peers
	Realm          *realmnode.Node
	Services       *hosted.Table
	Finder         *route.Finder
	StartLoads     *states.StartLoads
	Tracing        *traces.Tracing // nil while tracing is off
	Transfer       *transfer.Transfer
	Repair         *repair.Repairer
	Upkeep         *upkeep.Upkeep
	WakeReconciler process.Signal
	WakeReadOnly   process.Signal
	WakeLinks      process.Signal
	Elected        process.Signal // a service has become a leader

	AfterPass func()
	Attend    func(*service.Hooks, *raftlog.Log) // runs before a service starts
}

// Reconciler makes the services on this server match the realm.
type Reconciler struct {
	Options
	claimTimeout time.Duration  // bounds the claims of one pass
	starting     longlock.Mutex // held from the start of a service until it is in the table; see Halt
}

// New returns a Reconciler. Run does its work.
func New(o Options) *Reconciler { return &Reconciler{Options: o, claimTimeout: claimTimeout} }

// Run reconciles until ctx ends: whenever the realm changes or this server becomes a
// leader, and periodically to retry what failed.
func (r *Reconciler) Run(ctx context.Context) {
	var beside sync.WaitGroup
	defer beside.Wait()
	beside.Go(func() { r.reopenStores(ctx) })
	beside.Go(func() { r.Realm.Rise(ctx) })
	timer := time.NewTimer(hosted.PassEvery)
	defer timer.Stop()
	for {
		v, changed := r.Realm.Watch()
		if v != nil && v.Founded {
			r.Realm.SetPeers(v)
			if r.Process.ServerID() != 0 {
				r.Peers.Meet(ctx, v)
				list := r.startServices(ctx, v)
				tellGates(v, list)
				hosted.WatchStandbys(ctx, v, list)
				r.WakeLinks.Send() // a lone service may lead before it is in the table
				r.Repair.Pass(ctx, v, list)
				r.Transfer.Tidy(v)
				r.deployAll(ctx, v, withoutHeld(list))
			}
		}
		r.AfterPass()
		timer.Reset(hosted.PassEvery)
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-r.WakeReconciler:
		case <-timer.C:
		}
	}
}

// wanted returns the services that a view gives this server. It stops those that must start
// anew. fresh has copies of those that do not run; no other goroutine sees these yet.
func (r *Reconciler) wanted(v *catalog.View) (list, fresh []*hosted.Member) {
	for i := range v.Clusters {
		c := &v.Clusters[i]
		for _, s := range c.All() {
			if s.ServerName != r.Process.Name {
				continue
			}
			h := r.Services.At(c.ID, s.ReplicaID)
			if h != nil && h.Lost() && r.Repair.Readmitting.Has([2]uint64{h.Cluster, h.Seat}) {
				list = append(list, h) // the request for a new replica owns its seat and its copies
				continue
			}
			if h == nil || h.Epoch != c.Epoch || replicaTimes(h.Tuning) != replicaTimes(c.Tuning) || stopped(h) && h.Err == nil || gaveUp(h) {
				h = r.replace(h, c, &s)
			}
			h.Reader.Store(s.Reader)
			if h.Group == nil {
				again := *h
				again.Waiting, again.Mending, again.Err, again.Previous = "", false, nil, h.Err
				again.Replica = r.Seats.Replica(h.Cluster, h.Seat)
				again.Copy = datadir.CopyID(h.Cluster, again.Replica)
				if again.Waiting = r.Realm.Held(v, c); again.Waiting != "" {
					h = &again // nothing may touch its copy
				} else {
					fresh = append(fresh, &again)
				}
			} else {
				h.Group.Place(hosted.Members(c)) // servers may have registered, or joined the cluster
				h.Group.SetRank(rank(c, h.Seat))
				tellSite(h, c)
			}
			list = append(list, h)
		}
	}
	return list, fresh
}

// startServices makes the table match a view, and starts what can start. It returns the services.
func (r *Reconciler) startServices(ctx context.Context, v *catalog.View) []*hosted.Member {
	list, fresh := r.wanted(v)
	places := make(map[[2]uint64]int, len(list)) // cluster, replica -> position in list
	for i, h := range list {
		places[[2]uint64{h.Cluster, h.Seat}] = i
	}
	for _, h := range r.Services.All() {
		if _, stays := places[[2]uint64{h.Cluster, h.Seat}]; !stays {
			r.drop(v, h)
		}
	}
	r.Services.Set(list)
	r.Engines.SetSyncInterval(syncInterval(v, list))
	started := slices.Clone(list)
	startAll := func(some []*hosted.Member) {
		r.starting.Lock()
		defer r.starting.Unlock()
		for i, h := range some {
			c := v.ClusterByID(h.Cluster)
			if why := r.Realm.Held(v, c); why != "" {
				h.Waiting, h.Err = why, nil
			}
			r.start(h, c)
			started[places[[2]uint64{h.Cluster, h.Seat}]] = h
			if i%startsAtOnce == startsAtOnce-1 || i == len(some)-1 {
				r.Services.Set(slices.Clone(started))
			}
		}
	}
	// While the realm has no leader, claims use up their whole time limit. Start the
	// services that need no claim first.
	found, missing := r.findCopies(fresh)
	startAll(found)
	r.claim(ctx, v, missing)
	startAll(missing)
	return started
}

// startsAtOnce is how many services are started before the first of them accepts
// clients.
const startsAtOnce = 64

// replicaTimes returns the tuning that a replica only takes at its start. Other times
// take effect with the next stream or sync.
func replicaTimes(t realm.Tuning) [3]time.Duration {
	return [3]time.Duration{t.Tick, t.Heartbeat, t.ElectionTimeout}
}

// syncInterval returns the shortest interval that an async cluster on this server asks
// for, or the default.
func syncInterval(v *catalog.View, list []*hosted.Member) time.Duration {
	shortest := time.Duration(0)
	for _, h := range list {
		if c := v.ClusterByID(h.Cluster); h.Durability == realm.Async && (shortest == 0 || c.Tuning.SyncInterval < shortest) {
			shortest = c.Tuning.SyncInterval
		}
	}
	if shortest == 0 {
		return realm.DefaultTuning(realm.DefaultProfile).SyncInterval
	}
	return shortest
}

// replace returns a new service to start. It stops the old one, which runs with
// outdated times or in an earlier epoch, or has failed.
func (r *Reconciler) replace(old *hosted.Member, c *catalog.ClusterView, s *catalog.ServiceView) *hosted.Member {
	h := hosted.NewService(c, s, r.Seats.Replica(c.ID, s.ReplicaID))
	if old != nil && old.Group != nil {
		if err := old.Group.Close(); err != nil && !gaveUp(old) {
			h.Err = err // a failed replica is not restarted automatically
			h.Group, h.Core, h.Log = old.Group, old.Core, old.Log
		}
	}
	return h
}

// drop stops a service that the realm does not have any more, and retires its copy. Ids are
// never reused, so no service can need the copy again. If the cluster has begun a later epoch,
// the copy stays for now: package repair removes it.
func (r *Reconciler) drop(v *catalog.View, h *hosted.Member) {
	if h.Group != nil {
		if err := h.Group.Close(); err != nil {
			r.Process.Logger.Warn("stopped", "cluster", h.Known.Name, "service", h.Name, "err", err)
		}
	}
	if c := v.ClusterByID(h.Cluster); c == nil || c.Epoch <= h.Epoch {
		// A service that did not run can have a copy too, for example a fenced one.
		r.Repair.RetireService(v, h)
	}
}

// start starts a claimed service, as far as that is possible now. No other goroutine
// sees h yet.
func (r *Reconciler) start(h *hosted.Member, c *catalog.ClusterView) {
	keepOut(h, c)
	for _, s := range c.Services {
		if h.Err == nil && h.Waiting == "" && c.Resizing == 0 && !c.InPlace && (s.ServerID == 0 || !s.Claimed) {
			h.Waiting = fmt.Sprintf("service %s on server %s: a new cluster begins when all its services are there", s.Name, s.ServerName)
		}
	}
	if h.Err == nil && h.Waiting == "" {
		h.Err = r.open(h, c)
	}
	if h.Mending = errors.Is(h.Err, raftlog.ErrRepairWaits); h.Mending {
		h.Waiting, h.Err = h.Err.Error(), nil
	}
	if h.Err != nil && !errors.Is(h.Err, repair.ErrLate) && (h.Previous == nil || h.Previous.Error() != h.Err.Error()) {
		level := slog.LevelError
		if h.Lost() {
			level = slog.LevelWarn // it usually returns by itself
		}
		r.Process.Logger.Log(context.Background(), level, "service does not start", "cluster", c.Name, "service", h.Name, "err", h.Err)
		r.Repair.NoteUnstarted(h, c.Name)
	}
}

// open starts the replica.
func (r *Reconciler) open(h *hosted.Member, c *catalog.ClusterView) error {
	log, err := r.Engines.Open(h.Durability, h.Copy)
	if err == nil {
		err = r.enterEra(h, c, log)
	} else if log != nil && log.MayHaveForgotten() != nil && r.beginsFenced(h, c, log) {
		log, err = r.Engines.Open(h.Durability, h.Copy)
	}
	if err != nil {
		return err
	}
	h.Opened = make(chan struct{})
	defer close(h.Opened)
	svc := service.New()
	svc.OnLead = func() {
		if h.Durability == realm.Async {
			log.Sync() // so a power loss cannot hide this leader: see heldByMajority in package repairplan
		}
		r.WakeReconciler.Send()
		r.WakeReadOnly.Send()
		r.WakeLinks.Send()
		r.Elected.Send()
	}
	r.Upkeep.Attend(h, &svc.Hooks)
	r.Attend(&svc.Hooks, log)
	svc.Patience = func() int64 { return int64(cmp.Or(r.Realm.View().ClusterByID(c.ID), c).Tuning.ClientTimeout) }
	svc.OnReadOnly = func(entry uint64, list []store.ReadOnlyStore) {
		h.ReadOnly.Store(&hosted.ReadOnlyStoresSince{Entry: entry, List: list})
	}
	svc.OnSuspend = func(suspended bool) {
		h.Suspended.Store(suspended)
		if _, leads := svc.Leads(); leads && !suspended && len(svc.Replays()) > 0 {
			svc.OnReplay()
		}
		r.WakeReconciler.Send()
	}
	g, err := cluster.StartGroup[store.Result](r.Peers.Host, cluster.GroupConfig{
		Options: cluster.Options{
			Group: c.ID, Epoch: c.Epoch, ID: h.Replica, Rank: rank(c, h.Seat), Seed: r.Process.Incarnation, Tick: c.Tuning.Tick,
			HeartbeatTicks: hosted.Ticks(c.Tuning.Heartbeat, c.Tuning.Tick), ElectionTicks: hosted.Ticks(c.Tuning.ElectionTimeout, c.Tuning.Tick), Beat: cluster.Beat,
			Era: c.Era, Anew: !c.InPlace, Gather: cluster.Gather, Wary: cluster.Wary, Space: r.spaceOf(h, log), LogDivisor: r.logDivisor(h),
		},
		Name: c.Name, Members: hosted.Members(c),
		OnPast:   r.Realm.Fence(log),
		OnVoters: r.WakeReconciler.Send,
		OnLeader: r.Realm.LeaderWatch(c.Name),
		OnFail:   func(err error) { r.Realm.GroupFailed(c.Name, err); r.WakeReconciler.Send() },
	}, r.Tracing.Replicating(log, svc, h, c.Name), svc, svc)
	if err != nil {
		return err
	}
	h.Group, h.Core, h.Log, h.Publishing = g, svc, log, new(histogram.Histogram)
	tellSite(h, c)
	r.Process.Logger.Info("service started", "cluster", c.Name, "service", h.Name, "durability", h.Durability.String())
	return nil
}

// rank is a replica's place in the order of campaigns: greater weights first. Among
// equal weights each cluster starts with another service, so that leaders spread over
// the servers. A service that leaves the cluster comes last. The old and the new replica of
// a service have the same place.
func rank(c *catalog.ClusterView, replica uint64) int {
	svc := c.Service(replica)
	order := make([]int, len(c.Services))
	for i := range order {
		order[i] = (i + int(c.ID%uint64(len(order)))) % len(order)
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(c.Services[b].Preference(), c.Services[a].Preference()) })
	if i := slices.IndexFunc(order, func(i int) bool { return svc != nil && c.Services[i].Name == svc.Name }); i >= 0 {
		return i
	}
	return len(order)
}

// gaveUp reports whether the replica still runs, or has failed, and must not run again.
func gaveUp(h *hosted.Member) bool { return h.Group != nil && h.Log.MayHaveForgotten() != nil }
