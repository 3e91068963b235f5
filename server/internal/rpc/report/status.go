package report

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/findings"
	"github.com/perdure/perdure/internal/version"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/base/translate"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/server/states"
	"github.com/perdure/perdure/store"
)

// Status implements perdurepb.AdminServer. It reports all servers and clusters of the
// realm, and every detail of the services on this server.
func (rep *Reporter) Status(ctx context.Context, m *perdurepb.StatusRequest) (*perdurepb.StatusResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	r := &perdurepb.StatusResponse{Server: rep.Process.Name, Version: version.Build(), BuildRevision: version.Revision(), NewestLevel: cluster.NewestLevel, Process: rep.processStatus()}
	v := rep.Realm.View()
	if v == nil {
		return r, nil
	}
	r.RealmId, r.Revision = datadir.RealmID(v.RealmID).String(), v.Revision
	r.Promotion = v.Promotions.Number()
	if v.Realm != nil {
		r.Realm = v.Realm.Name
	}
	r.ReadOnly = readOnlyPart(v, catalog.Part{})
	up := map[uint64]bool{rep.Process.ServerID(): true}
	for _, p := range rep.Peers.Transport.Peers() {
		up[p.Server] = up[p.Server] || p.Up
	}
	for _, srv := range v.Servers {
		if srv.Name == rep.Process.Name { // after a restart, the view may still have its earlier addresses
			own := rep.Realm.Registration()
			srv.Client, srv.Peer, srv.Ops = own.Client, own.Peer, own.Ops
		}
		st := &perdurepb.ServerStatus{
			Id: srv.ID, Name: srv.Name, Client: srv.Client, Peer: srv.Peer, Ops: srv.Ops, Up: up[srv.ID], Core: srv.Core, Region: srv.Region,
		}
		if site := v.SiteOf(srv.Name); site != nil {
			st.Site, st.SiteCore = site.Name, slices.Contains(site.Core, srv.Name)
		}
		if len(v.Sites) > 0 && srv.Name == rep.Process.Name {
			st.NoRealmLeader, st.AwaitsPromotion = srv.Core && !rep.Realm.KnowsLeader(), rep.Realm.AwaitsPromotion()
		}
		if err := rep.Realm.Failure(); err != nil && srv.Name == rep.Process.Name {
			st.Problem = err.Error()
		}
		if why := rep.Realm.Halted(); why != "" && srv.Name == rep.Process.Name {
			st.Problem = why
		}
		if why := rep.Realm.OtherRealm(srv.Name); why != "" {
			st.Problem, st.Up = why, srv.Name == rep.Process.Name
		}
		r.Servers = append(r.Servers, st)
	}
	if len(v.Links) > 0 && (m.GetLinksOnly() || !m.GetProcessOnly()) {
		addLinks(r, m, v, rep.Links.Pairs(ctx), rep.Links.Arrivals(ctx), time.Now())
	}
	if m.GetProcessOnly() || m.GetLinksOnly() {
		return r, nil
	}
	unfit := rep.Process.Fitness.Verdicts()
	addToRealm(r, unfit.Disk, unfit.Network)
	hangs := rep.diskHangs()
	var old map[string][]states.OldState
	if !hangs {
		old = rep.States.Old()
	}
	for i := range v.Clusters {
		c := rep.clusterStatus(ctx, m, v, &v.Clusters[i])
		rep.addOld(c, old[c.Name])
		if !hangs {
			addToRealm(r, rep.passedOver(ctx, &v.Clusters[i])...)
		}
		addToRealm(r, rep.refusing(ctx, v, &v.Clusters[i])...)
		r.Clusters = append(r.Clusters, c)
	}
	rep.addArrivals(ctx, v, r)
	rep.addLevels(ctx, v, r)
	var ofQueues []findings.Finding
	if !hangs {
		rep.addSetAside(r, v, old)
		ofQueues = rep.QueueProblems(ctx)
	}
	addToRealm(r, findings.Problems(findings.AwaitsData, rep.Realm.AwaitsData(v))...)
	addToRealm(r, findings.Problems(findings.Sites, rep.Realm.SiteProblems()...)...)
	addToRealm(r, findings.Problems(findings.ResizeStalled, rep.Repair.CoreProblems()...)...)
	addToRealm(r, rep.Realm.UnfinishedGrowth(v))
	addToRealm(r, ofQueues...)
	addToRealm(r, rep.GatewayProblems()...)
	addToRealm(r, rep.DiskProblems()...)
	addToRealm(r, rep.Process.Memory.Report().Problem())
	addToRealm(r, rep.waitingCalls()...)
	if why := rep.BackupFailure(); why != "" {
		text := fmt.Sprintf("the backup schedule of server %s has failed: %s", rep.Process.Name, strings.ToValidUTF8(why, "?"))
		addToRealm(r, findings.Finding{Kind: findings.BackupFailed, Server: rep.Process.Name, Text: text, Problem: true})
	}
	return r, nil
}

// addArrivals adds the warnings about stores that move. All clusters ask at once, so a silent server costs one timeout.
func (rep *Reporter) addArrivals(ctx context.Context, v *catalog.View, r *perdurepb.StatusResponse) {
	if len(v.Moving()) == 0 {
		return
	}
	var asking sync.WaitGroup
	for i, out := range r.Clusters {
		if rep.Process.Fitness.Hangs(out.Id) {
			continue
		}
		asking.Go(func() {
			addToCluster(out, findings.Warnings(findings.StoreMoving, rep.Transfer.Arrivals(ctx, &v.Clusters[i])...)...)
		})
	}
	asking.Wait()
}

// definedCluster returns what the view says of a cluster.
func definedCluster(v *catalog.View, c *catalog.ClusterView) *perdurepb.ClusterStatus {
	return &perdurepb.ClusterStatus{
		Id: c.ID, Name: c.Name, PartOf: c.PartOf, Durability: translate.Durability(c.Durability), Resizing: c.Resizing != 0,
		ReadOnly: readOnlyPart(v, catalog.Part{Cluster: c.ID}),
	}
}

// definedService returns what the view says of a service.
func definedService(svc catalog.ServiceView) *perdurepb.ServiceStatus {
	return &perdurepb.ServiceStatus{
		Name: svc.Name, Server: svc.ServerName, State: "unknown", Reader: svc.Reader, Standby: svc.Standby, NoLead: svc.NoLead,
		InMemory: svc.Reader && svc.Durability == realm.Memory,
	}
}

func (rep *Reporter) clusterStatus(ctx context.Context, m *perdurepb.StatusRequest, v *catalog.View, c *catalog.ClusterView) *perdurepb.ClusterStatus {
	if rep.Process.Fitness.Hangs(c.ID) {
		return rep.hungStatus(v, c)
	}
	out := definedCluster(v, c)
	if l := rep.Finder.Leader(c); l != nil {
		out.Leader = l.Server
	}
	servers := map[string]string{}
	var led *cluster.Status // of the service here that leads
	for _, svc := range c.Present() {
		if other, ok := servers[svc.ServerName]; ok {
			text := fmt.Sprintf("services %s and %s are both on server %s: losing it loses both; move one", other, svc.Name, svc.ServerName)
			addToCluster(out, findings.Finding{Kind: findings.SharedServer, Server: svc.ServerName, Text: text})
		}
		servers[svc.ServerName] = svc.Name
		st, status := rep.serviceStatus(ctx, m, v, c, svc, out)
		if status != nil && status.Role == "leader" {
			led = status
		}
		out.Services = append(out.Services, st)
	}
	if led != nil {
		addMatched(out, c, led)
	}
	out.Sites, out.Forming = rep.Services.SitesOf(ctx, c), c.HasSites() && c.Forming()
	warning := func(kind string, texts ...string) { addToCluster(out, findings.Warnings(kind, texts...)...) }
	problem := func(kind string, texts ...string) { addToCluster(out, findings.Problems(kind, texts...)...) }
	problem(findings.DefinitionWaits, rep.unplaced(c)...)
	for _, h := range rep.Services.Of(c.ID) {
		if h.Leads() {
			warning(findings.CostlyMatchers, costlyMatchers(ctx, h)...)
			problem(findings.ResizeStalled, h.Stall.Problems(time.Now(), "its services")...)
			problem(findings.DefinitionWaits, h.Saved.Load().Problems()...)
			problem(findings.WorkersStuck, h.Standstill.Problems(time.Now())...)
		}
		if h.Running() {
			problems, warnings := rep.Mender.Condition(ctx, h)
			warning(findings.Damage, warnings...)
			problem(findings.Damage, problems...)
		}
	}
	problem(findings.Standby, rep.gateProblems(c, led)...)
	fullDisks, _ := rep.Finder.Room(c, out.Leader)
	problem(findings.DiskFull, fullDisks)
	if out.Suspended {
		problem(findings.Loading, rep.StartLoads.Why(c))
	}
	if c.StateHash != "" {
		problem(findings.Loading, "the cluster was formed again, and is loading its saved messages; clients wait")
	}
	warning(findings.DeadLettersStuck, stuckLetters(out.Stores)...)
	warning(findings.KeysStuck, stuckKeys(out.Stores)...)
	return out
}

// stuckLetters names the first durable of each store whose failed messages cannot become dead letters.
func stuckLetters(stores []*perdurepb.StoreStatus) (warnings []string) {
	for _, st := range stores {
		for _, d := range st.Durables {
			if d.Failed > 0 && d.FailedWhy != "" {
				warnings = append(warnings, fmt.Sprintf("failed messages stay in durable %s of store %s: %s", d.Name, st.Name, d.FailedWhy))
				break
			}
		}
	}
	return warnings
}

// serviceStatus describes a service. For a service on this server it includes the
// stores, and the status of the replica if that runs.
func (rep *Reporter) serviceStatus(ctx context.Context, m *perdurepb.StatusRequest, v *catalog.View, c *catalog.ClusterView, svc catalog.ServiceView, out *perdurepb.ClusterStatus) (*perdurepb.ServiceStatus, *cluster.Status) {
	st := definedService(svc)
	h := rep.Services.Find(c.ID, svc.ReplicaID)
	if h != nil && !h.Running() && c.HasSites() {
		st.HasCopy, _ = rep.Engines.Exists(h.Durability, h.Copy) // a copy that cannot be found is of no use
	}
	if h == nil && svc.ServerName != rep.Process.Name {
		return st, nil
	}
	phase, reason := h.Phase()
	st.State, st.Detail = stateOfPhase[phase], reason
	switch phase {
	case hosted.Lost, hosted.Fenced:
		st.WaitsFor = rep.awaitedServers(c)
		return st, nil
	case hosted.Waiting, hosted.Stopped:
		return st, nil
	}
	status, err := h.Group.Status(ctx)
	if err != nil {
		st.State, st.Detail = "stopped", err.Error()
		if why := h.Group.Err(); why != nil {
			st.Detail = why.Error()
		}
		return st, nil
	}
	st.State, st.Applied, st.LastIndex, st.Commit = cmp.Or(st.State, status.Role), status.Applied, status.Last, status.Commit
	st.LagEntries = status.Commit - min(status.Applied, status.Commit)
	if phase == hosted.CatchingUp {
		st.ArrivedBytes = h.Group.Arrived()
		if status.Leader == 0 {
			st.WaitsFor = rep.awaitedServers(c)
		}
	}
	if since := h.ReadOnly.Load(); since != nil {
		st.Switched = since.Entry
	}
	st.StateHash = fmt.Sprintf("%016x", status.Hash)
	if status.Term >= out.Term {
		// Term and leader must be of the same moment: together they say who led in that
		// term.
		out.Term, out.Epoch = status.Term, uint64(c.Epoch)
		out.Leader = ""
		leader, _ := h.Group.Leader()
		for _, other := range c.Services {
			if leader != 0 && other.ServerID == leader {
				out.Leader = other.ServerName
			}
		}
	}
	if len(out.Stores) == 0 || status.Role == "leader" {
		out.Suspended = h.Suspended.Load()
		if status.Role == "leader" || !m.GetLedOnly() {
			out.Stores = stores(ctx, h, m.GetOmitIdle())
			addLetters(ctx, c, h, out.Stores)
		}
		if status.Role == "leader" && out.Stores != nil { // the group answers
			var load uint64
			out.Loaded = h.Group.Do(ctx, func(cluster.Now) { load = h.Core.LastLoad() }) == nil && load != 0
		}
	}
	return st, &status
}

// stateOfPhase has the words of the status. A running service shows its role.
var stateOfPhase = map[hosted.Phase]string{
	hosted.Waiting: "waiting", hosted.CatchingUp: "rejoining", hosted.Lost: "rejoining", hosted.Fenced: "fenced", hosted.Stopped: "stopped",
}

// describedAtOnce bounds the stores and durables that one turn of a group describes. They take about a
// millisecond.
const describedAtOnce = 2000

// Stores describes the stores of a service that runs. It returns nil if the group does not answer.
func Stores(ctx context.Context, h *hosted.Member) []*perdurepb.StoreStatus {
	return stores(ctx, h, false)
}

// stores is Stores. With omitIdle, it leaves out the stores and durables that have no messages.
func stores(ctx context.Context, h *hosted.Member, omitIdle bool) []*perdurepb.StoreStatus {
	var found store.Survey
	var now cluster.Now
	var durables []*perdurepb.DurableStatus // of all stores, in their order; nil if it is left out
	describe := func(d *store.DurableStats) {
		var p *perdurepb.DurableStatus
		if d.Pending > 0 || !omitIdle {
			p = durableStatus(h.Core, d, now)
		}
		durables = append(durables, p)
	}
	for complete := false; !complete; {
		turn := func(at cluster.Now) {
			now = at
			complete = h.Core.Survey(&found, describedAtOnce, describe)
		}
		if h.Group.Do(ctx, turn) != nil {
			return nil
		}
	}
	var out []*perdurepb.StoreStatus
	for _, st := range found.Stores {
		n := len(st.Durables)
		own := slices.DeleteFunc(durables[:n:n], func(d *perdurepb.DurableStatus) bool { return d == nil })
		if durables = durables[n:]; omitIdle && st.Messages == 0 && st.Retained == 0 && len(own) == 0 {
			continue
		}
		p := &perdurepb.StoreStatus{Name: st.Name, ReadOnly: h.ReadOnlyStore(st.ID), Messages: st.Messages, Bytes: st.Bytes, FirstId: uint64(st.FirstID), LastId: uint64(st.LastID), Retained: st.Retained}
		p.Durables = own
		out = append(out, p)
	}
	return out
}

// addLetters adds what the dead-letter stores hold. The stores keep the times of their letters, so every leader
// reports the same.
func addLetters(ctx context.Context, c *catalog.ClusterView, h *hosted.Member, list []*perdurepb.StoreStatus) {
	takes := map[string]bool{}
	for i := range c.Stores {
		for _, name := range c.Stores[i].LetterStores {
			takes[name] = true
		}
	}
	var boxes []*perdurepb.StoreStatus
	for _, p := range list {
		if p.Retained > 0 && (takes[p.Name] || realm.IsBuiltinLetters(p.Name)) {
			boxes = append(boxes, p)
		}
	}
	for some := range slices.Chunk(boxes, describedAtOnce) {
		_ = h.Group.Do(ctx, func(now cluster.Now) { // on an error, the status lacks the letters
			for _, p := range some {
				st, ok := h.Core.StoreByName(p.Name)
				if !ok {
					continue
				}
				if all, ok := h.Core.Durable(store.RetainedBy(st.ID())); ok && all.Pending().Len() > 0 {
					p.DeadLetters, p.NewestLetterAge = all.Pending().Len(), max(now.Wall-st.Stamp(all.Pending().Last()), 0)
				}
			}
		})
	}
}

// durableStatus describes a durable. It runs in a turn of the group.
func durableStatus(svc *service.Core, d *store.DurableStats, now cluster.Now) *perdurepb.DurableStatus {
	unacked, subscribers := svc.Unacked(d.ID)
	failed, why := svc.Failed(d.ID)
	view, _ := svc.Durable(d.ID)
	st, _ := svc.Store(view.Store())
	flow := svc.FlowOf(st, view, now)
	return &perdurepb.DurableStatus{
		Name: d.Name, Type: d.Kind.String(), Pending: d.Pending, Unacked: unacked, Subscribers: subscribers, Matcher: d.Matcher, Dynamic: d.Dynamic, Template: d.Template, Paused: svc.Paused(d.ID),
		Dropped: droppedProto(d.Dropped), Delayed: flow.Delayed, OldestDueAge: flow.OldestDue,
		Failed: failed, FailedWhy: why, MaxDeliveries: view.Rules().GetMaxDeliveries(),
		NonpersistentMissed: svc.Missed(d.ID), StuckKeys: translate.Stuck(svc.Stuck(d.ID)),
	}
}

// addMatched adds how far the leader knows the services of its cluster to be. A service
// that does not hear the leader cannot know itself how far it is behind.
func addMatched(out *perdurepb.ClusterStatus, c *catalog.ClusterView, led *cluster.Status) {
	for i, svc := range c.Present() {
		at := slices.IndexFunc(led.Seats, func(seat cluster.Seat) bool { return seat.ID == svc.ReplicaID })
		if at < 0 {
			continue
		}
		replica := led.Seats[at].Replica
		if learner := led.Seats[at].Learner; learner != 0 {
			replica = learner
		}
		out.Services[i].Matched = led.Match[replica]
	}
}

// awaitedServers returns the servers of a cluster that are down, while a service waits to return with a new replica.
func (rep *Reporter) awaitedServers(c *catalog.ClusterView) (names []string) {
	if len(c.Present()) < 2 {
		return nil
	}
	down := rep.Peers.Down()
	for id, name := range c.Servers() {
		if down[id] {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

func droppedProto(dropped map[store.Why]uint64) map[string]uint64 {
	if len(dropped) == 0 {
		return nil
	}
	out := make(map[string]uint64, len(dropped))
	for why, n := range dropped {
		out[why.String()] = n
	}
	return out
}

// stuckKeys names the first durable of each store that has a stuck key.
func stuckKeys(stores []*perdurepb.StoreStatus) (warnings []string) {
	for _, st := range stores {
		for _, d := range st.Durables {
			if d.StuckKeys == nil {
				continue
			}
			what := fmt.Sprintf("the key of message %d is stuck", d.StuckKeys.MessageId)
			if d.StuckKeys.Full {
				what = "too many keys are unfinished"
			}
			warnings = append(warnings, fmt.Sprintf("%s in durable %s of store %s: perdure durable show says more", what, d.Name, st.Name))
			break
		}
	}
	return warnings
}

// readOnlyPart describes the state of the realm or of a cluster for the status.
func readOnlyPart(v *catalog.View, p catalog.Part) *perdurepb.ReadOnly {
	r := v.Access.Of(p)
	if r == nil {
		return nil
	}
	return &perdurepb.ReadOnly{Until: translate.UntilText(r.Until), Why: r.Why}
}

// addLevels adds the levels of the realm and of this server's replicas to a status.
func (rep *Reporter) addLevels(ctx context.Context, v *catalog.View, r *perdurepb.StatusResponse) {
	r.Level = uint32(v.Level)
	r.LevelWaits, r.HeldLevel = rep.Realm.LevelWaits(v)
	for _, out := range r.Clusters {
		if why := rep.Realm.BelowMinimum(v); why != "" {
			addToCluster(out, findings.Problems(findings.LevelWaits, why)...)
		}
		for _, h := range rep.Services.Of(out.Id) {
			var have store.Level
			if !h.Running() || rep.Process.Fitness.Hangs(h.Cluster) || h.Group.Do(ctx, func(cluster.Now) { have = h.Core.Level() }) != nil {
				continue // the status of the service says why
			}
			out.Level = max(out.Level, uint32(have))
		}
	}
}

// unplaced returns which durables of the definition a cluster lacks, and why. Only its leader knows that.
func (rep *Reporter) unplaced(c *catalog.ClusterView) []string {
	for _, h := range rep.Services.Of(c.ID) {
		if h.Leads() {
			return h.Unplaced()
		}
	}
	return nil
}
