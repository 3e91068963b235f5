package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/histogram"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// reconcileEvery is how often a server retries what failed.
const reconcileEvery = time.Second

// reconciler makes the services on this server match the realm: it claims and starts
// services, deploys definitions to the clusters that this server leads, and stops
// services that were removed.
type reconciler struct {
	server *Server

	// claimPatience bounds the claims of one pass.
	claimPatience time.Duration

	tidied    bool        // see tidy
	leftovers sync.Map    // copy -> leftover; see retire
	unretired sync.Map    // copy -> why the leftover is still here
	retiring  atomic.Bool // see retireAll
	coreStall stall
}

// services are this server's services, as a list and indexed.
type services struct {
	list      []*hosted
	byReplica map[[2]uint64]*hosted // cluster, replica
	byCluster map[uint64][]*hosted
}

func newServices(list []*hosted) *services {
	s := &services{list: list, byReplica: make(map[[2]uint64]*hosted, len(list)), byCluster: make(map[uint64][]*hosted, len(list))}
	for _, h := range list {
		s.byReplica[[2]uint64{h.cluster, h.replica}] = h
		s.byCluster[h.cluster] = append(s.byCluster[h.cluster], h)
	}
	return s
}

// find returns a service, or nil.
func (s *services) find(cluster, replica uint64) *hosted {
	return s.byReplica[[2]uint64{cluster, replica}]
}

func newReconciler(s *Server) *reconciler {
	r := &reconciler{server: s, claimPatience: claimPatience}
	s.set(nil)
	return r
}

// run reconciles until ctx ends: whenever the realm changes or this server becomes a
// leader, and periodically to retry what failed.
func (r *reconciler) run(ctx context.Context) {
	timer := time.NewTimer(reconcileEvery)
	defer timer.Stop()
	for {
		v, changed := r.server.realm.watch()
		if v != nil && v.Founded {
			r.server.setPeers(v)
			if r.server.serverID() != 0 {
				r.server.meet(ctx, v)
				r.reconcile(ctx, v)
			}
		}
		r.server.afterPass()
		timer.Reset(reconcileEvery)
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-r.server.wakeReconciler:
		case <-timer.C:
		}
	}
}

// wanted returns the services that a view gives this server. It stops those that must start
// anew. fresh has copies of those that do not run; no other goroutine sees these yet.
func (r *reconciler) wanted(v *catalog.View) (list, fresh []*hosted) {
	for i := range v.Clusters {
		c := &v.Clusters[i]
		for _, s := range c.All() {
			if s.ServerName != r.server.config.Name {
				continue
			}
			h := r.server.at(c.ID, s.ReplicaID)
			if h != nil && h.lost() && r.server.readmitting.has([2]uint64{h.cluster, h.replica}) {
				list = append(list, h) // the request for a new replica owns its seat and its copies
				continue
			}
			if h == nil || replicaTimes(h.tuning) != replicaTimes(c.Tuning) || h.group != nil && h.group.Err() != nil && h.err == nil || h.gaveUp() {
				h = r.replace(h, c, &s)
			}
			h.reader.Store(s.Reader)
			if h.group == nil {
				again := *h
				again.waiting, again.err, again.was = "", nil, h.err
				again.id = r.server.seats.replica(h.cluster, h.replica)
				again.copy = copyID(h.cluster, again.id)
				fresh = append(fresh, &again)
			} else {
				h.group.Place(members(c)) // servers may have registered, or joined the cluster
			}
			list = append(list, h)
		}
	}
	return list, fresh
}

func (r *reconciler) reconcile(ctx context.Context, v *catalog.View) {
	list, fresh := r.wanted(v)
	places := make(map[[2]uint64]int, len(list)) // cluster, replica -> position in list
	for i, h := range list {
		places[[2]uint64{h.cluster, h.replica}] = i
	}
	for _, h := range r.server.all() {
		if _, stays := places[[2]uint64{h.cluster, h.replica}]; !stays {
			r.drop(v, h)
		}
	}
	r.server.set(list)
	r.server.engines.setSyncInterval(syncInterval(v, list))
	started := slices.Clone(list)
	startAll := func(some []*hosted) {
		for i, h := range some {
			r.start(h, v.ClusterByID(h.cluster))
			started[places[[2]uint64{h.cluster, h.replica}]] = h
			if i%startsAtOnce == startsAtOnce-1 || i == len(some)-1 {
				r.server.set(slices.Clone(started))
			}
		}
	}
	// While the realm has no leader, claims use up their whole time limit. Start the
	// services that need no claim first.
	found, missing := r.look(fresh)
	startAll(found)
	r.claim(ctx, v, missing)
	startAll(missing)
	r.repairPass(ctx, v, started)
	r.deployAll(ctx, v, started)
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
func syncInterval(v *catalog.View, list []*hosted) time.Duration {
	shortest := time.Duration(0)
	for _, h := range list {
		if c := v.ClusterByID(h.cluster); h.durability == realm.Async && (shortest == 0 || c.Tuning.SyncInterval < shortest) {
			shortest = c.Tuning.SyncInterval
		}
	}
	if shortest == 0 {
		return realm.DefaultTuning(realm.DefaultProfile).SyncInterval
	}
	return shortest
}

// replace returns a new service to start. It stops the old one, which runs with
// outdated times or has failed.
func (r *reconciler) replace(old *hosted, c *catalog.ClusterView, s *catalog.ServiceView) *hosted {
	h := newHosted(c, s, r.server.seats.replica(c.ID, s.ReplicaID))
	if old != nil && old.group != nil {
		if err := old.group.Close(); err != nil && !old.gaveUp() {
			h.err = err // a failed replica is not restarted automatically
			h.group, h.service, h.log = old.group, old.service, old.log
		}
	}
	return h
}

// drop stops a service that the realm does not have any more, and retires its copy. Ids are
// never reused, so no service can need the copy again. If the cluster has begun a later epoch,
// the copy stays for now: see sweep.
func (r *reconciler) drop(v *catalog.View, h *hosted) {
	if h.group != nil {
		if err := h.group.Close(); err != nil {
			r.server.logger.Warn("stopped", "cluster", h.known.Name, "service", h.name, "err", err)
		}
	}
	if c := v.ClusterByID(h.cluster); c == nil || c.Epoch <= h.epoch {
		// A service that did not run can have a copy too, for example a fenced one.
		r.retireService(v, h)
	}
}

// start starts a claimed service, as far as that is possible now. No other goroutine
// sees h yet.
func (r *reconciler) start(h *hosted, c *catalog.ClusterView) {
	for _, s := range c.Services {
		if h.err == nil && h.waiting == "" && c.Resizing == 0 && (s.ServerID == 0 || !s.Claimed) {
			h.waiting = fmt.Sprintf("service %s on server %s: a new cluster begins when all its services are there", s.Name, s.ServerName)
		}
	}
	if h.err == nil && h.waiting == "" {
		h.err = r.open(h, c)
	}
	if h.err != nil && !errors.Is(h.err, errLate) && (h.was == nil || h.was.Error() != h.err.Error()) {
		level := slog.LevelError
		if h.lost() {
			level = slog.LevelWarn // it usually returns by itself
		}
		r.server.logger.Log(context.Background(), level, "service does not start", "cluster", c.Name, "service", h.name, "err", h.err)
		r.server.noteUnstarted(h, c.Name)
	}
}

// open starts the replica.
func (r *reconciler) open(h *hosted, c *catalog.ClusterView) error {
	log, err := r.server.engines.open(h.durability, h.copy)
	if err != nil {
		return err
	}
	h.opened = make(chan struct{})
	defer close(h.opened)
	svc := service.New()
	svc.OnLead = func() {
		if h.durability == realm.Async {
			log.Sync() // so a power loss cannot hide this leader: see doubt.go
		}
		if svc.ExtendedDurables() {
			r.server.announced.infer(serversOf(c), featureDurables)
		}
		r.server.wakeReconciler.send()
		r.server.wakeReadOnly.send()
	}
	r.server.attend(h, svc)
	svc.MayHold = func() bool { return r.server.extends(c.ID) }
	r.server.allowRaises(svc, c)
	svc.Patience = func() int64 { return int64(cmp.Or(r.server.realm.view().ClusterByID(c.ID), c).Tuning.ClientTimeout) }
	svc.OnReadOnly = func(entry uint64, list []store.ReadOnlyStore) { h.readOnly.Store(&readOnlyStoresSince{entry, list}) }
	svc.OnSuspend = func(suspended bool) {
		h.suspended.Store(suspended)
		if _, leads := svc.Leads(); leads && !suspended && len(svc.Replays()) > 0 {
			svc.OnReplay()
		}
		r.server.wakeReconciler.send()
	}
	g, err := cluster.StartGroup[store.Result](r.server.host, cluster.GroupConfig{
		Options: cluster.Options{
			Group: c.ID, Epoch: c.Epoch, ID: h.id, Rank: rank(c, h.replica), Seed: r.server.incarnation, Tick: c.Tuning.Tick,
			HeartbeatTicks: ticks(c.Tuning.Heartbeat, c.Tuning.Tick), ElectionTicks: ticks(c.Tuning.ElectionTimeout, c.Tuning.Tick), Beat: cluster.Beat,
			Space: log.Space,
		},
		Name: c.Name, Members: members(c),
		OnVoters: r.server.wakeReconciler.send,
		OnLeader: r.server.leaderWatch(c.Name),
		OnFail:   func(err error) { r.server.groupFailed(c.Name, err); r.server.wakeReconciler.send() },
	}, r.server.tracing.replicating(log, svc, h, c.Name), svc, svc)
	if err != nil {
		return err
	}
	h.group, h.service, h.log, h.publishing = g, svc, log, new(histogram.Histogram)
	r.server.logger.Info("service started", "cluster", c.Name, "service", h.name, "durability", h.durability.String())
	return nil
}

func ticks(d, tick time.Duration) int { return int((d + tick - 1) / tick) }

func members(c *catalog.ClusterView) []cluster.Member {
	all := c.All()
	out := make([]cluster.Member, len(all))
	for i, s := range all {
		out[i] = cluster.Member{Replica: s.ReplicaID, Server: s.ServerID}
	}
	return out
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
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(preference(&c.Services[b]), preference(&c.Services[a])) })
	if i := slices.IndexFunc(order, func(i int) bool { return svc != nil && c.Services[i].Name == svc.Name }); i >= 0 {
		return i
	}
	return len(order)
}

// deploysAtOnce bounds the definitions that are proposed concurrently. Each proposal
// waits for its group.
const deploysAtOnce = 32

// deployAll proposes new definitions to the clusters that this server leads. It also
// has saved states loaded into unused clusters, if the server was started with --load.
func (r *reconciler) deployAll(ctx context.Context, v *catalog.View, list []*hosted) {
	var wg sync.WaitGroup
	slots := make(chan struct{}, deploysAtOnce)
	for _, h := range list {
		if !h.leads() {
			continue
		}
		if h.revision.Load() >= v.Revision && h.unadopted.Load() == nil {
			r.loadSaved(ctx, h, v.ClusterByID(h.cluster))
			r.takeStores(ctx, h, v, v.ClusterByID(h.cluster))
			continue
		}
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			r.deploy(ctx, h, v, v.ClusterByID(h.cluster))
			r.loadSaved(ctx, h, v.ClusterByID(h.cluster))
			r.takeStores(ctx, h, v, v.ClusterByID(h.cluster))
		})
	}
	wg.Wait()
}

// loadSaved has a saved state loaded into a cluster that is unused and may begin with one.
func (r *reconciler) loadSaved(ctx context.Context, h *hosted, c *catalog.ClusterView) {
	r.server.startLoads.Look(ctx, r.server.stateTarget(c, h))
}

// deploy proposes the definition unless the service already has it. It then adopts
// durables that subscribers created.
func (r *reconciler) deploy(ctx context.Context, h *hosted, v *catalog.View, c *catalog.ClusterView) {
	revision := v.Revision
	definition := deployment(revision, c)
	rules, define := ruleSet(v, c)
	var have uint64
	waits := false // the definition has to wait until the cluster is resumed
	if err := h.group.Do(ctx, func(cluster.Now) {
		have = h.service.Revision()
		waits = h.service.Suspended() && h.service.Deletes(definition, rules)
	}); err != nil {
		return
	}
	if have >= v.Revision {
		r.adopt(ctx, h, v, c)
		h.revision.Store(have)
		return
	}
	r.endStreams(v, c)
	if waits || have == 0 && r.yield(ctx, h, c) || r.savesFirst(ctx, h, v, c, have) || r.departs(ctx, h, v, c) {
		return
	}
	if have == 0 && h.judged.Load() == nil && limited(v, c) {
		return // clients may not use the stores before it is known which are read-only
	}
	if have == 0 && !r.beginsSuspended(ctx, h, v, c) {
		return
	}
	if have == 0 && c.Epoch > 0 {
		kept, err := r.server.withDeparting(ctx, v, c)
		if err != nil {
			r.server.logger.Warn("definition not deployed", "cluster", c.Name, "revision", v.Revision, "err", err)
			return
		}
		if len(kept.Stores) > len(c.Stores) { // the definition itself deletes these stores later
			c, revision = kept, revision-1
			definition = deployment(revision, c)
			rules, define = ruleSet(v, c)
		}
	}
	command := store.AppendDeploy(nil, definition)
	if define {
		if why := r.server.lacking(ctx, featureDurables, serversOf(c), askAlways).until(); why != "" {
			r.server.logger.Warn("definition not deployed", "cluster", c.Name, "revision", v.Revision, "until", why)
			return
		}
		command = store.AppendDefine(nil, definition, rules)
	}
	result, err := r.server.proposeDefinition(ctx, c, h, command, have == 0)
	switch {
	case err != nil:
		r.server.logger.Warn("definition not deployed", "cluster", c.Name, "revision", v.Revision, "err", err)
	case result.Code == store.OK || result.Code == store.Stale || result.Code == store.NameTaken:
		r.adopt(ctx, h, v, c)
		h.revision.Store(revision)
		r.server.logger.Info("definition deployed", "cluster", c.Name, "revision", revision)
	default:
		r.server.logger.Error("definition refused", "cluster", c.Name, "revision", v.Revision, "result", result.Code.String(), "detail", result.Detail)
	}
}

// yieldTime is how long the first leader of a new cluster tries to hand leadership to
// the preferred service.
const yieldTime = 300 * time.Millisecond

// yield hands the leadership of an unused cluster to the service with the first rank.
// Otherwise the servers that start fastest would lead every cluster of a new realm. It
// reports whether another service leads now.
func (r *reconciler) yield(ctx context.Context, h *hosted, c *catalog.ClusterView) bool {
	first := slices.IndexFunc(c.Services, func(s catalog.ServiceView) bool { return rank(c, s.ReplicaID) == 0 })
	preferred := c.Services[first].ReplicaID
	if preferred == h.replica {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, yieldTime)
	defer cancel()
	for h.group.Leads() {
		if err := h.group.HandOver(ctx, map[uint64]int{preferred: 1}); err != nil {
			return false
		}
		if !pause(ctx, yieldTime/10) { // the preferred service is not connected yet, or leads now
			return !h.group.Leads()
		}
	}
	return true
}

// deployment returns the definition of a cluster in a revision, as a command for its
// state machine.
func deployment(revision uint64, c *catalog.ClusterView) *statepb.Deploy {
	d := &statepb.Deploy{Revision: revision}
	for _, s := range c.Stores {
		p := &statepb.Store{
			Id: s.ID, Name: s.Name, ByteLimit: uint64(s.ByteLimit), MessageLimit: uint64(s.MessageLimit), MaxMessageSize: uint64(s.MaxMessageSize),
			Noconfirm: s.PublisherMode == realm.NoConfirm, DynamicDurableLimit: uint32(s.DynamicDurableLimit),
		}
		for _, du := range s.Durables {
			p.Durables = append(p.Durables, &statepb.Durable{Id: du.ID, Name: du.Name, Kind: uint32(kindOf(du.Kind)), Matcher: du.Matcher, Prefetch: uint32(du.Prefetch)})
		}
		for _, t := range s.Templates {
			p.Templates = append(p.Templates, &statepb.Template{Name: t.Name, Kind: uint32(kindOf(t.Kind)), Prefetch: uint32(t.Prefetch)})
		}
		d.Stores = append(d.Stores, p)
	}
	return d
}
