package reconcile

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/base/submit"
	"github.com/perdure/perdure/server/internal/base/translate"
	"github.com/perdure/perdure/server/internal/control/readonly"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/internal/state/realmnode"
	"github.com/perdure/perdure/store"
)

// deploysAtOnce bounds the definitions that are proposed concurrently. Each proposal
// waits for its group.
const deploysAtOnce = 32

// deployAll proposes new definitions to the clusters that this server leads. It also
// has saved states loaded into unused clusters, if the server was started with --load.
func (r *Reconciler) deployAll(ctx context.Context, v *catalog.View, list []*hosted.Service) {
	var wg sync.WaitGroup
	slots := make(chan struct{}, deploysAtOnce)
	for _, h := range list {
		if !h.Leads() {
			continue
		}
		if h.Revision.Load() >= v.Revision && h.Unadopted.Load() == nil {
			r.loadSaved(ctx, h, v.ClusterByID(h.Cluster))
			r.Transfer.TakeStores(ctx, h, v, v.ClusterByID(h.Cluster))
			continue
		}
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			r.deploy(ctx, h, v, v.ClusterByID(h.Cluster))
			r.loadSaved(ctx, h, v.ClusterByID(h.Cluster))
			r.Transfer.TakeStores(ctx, h, v, v.ClusterByID(h.Cluster))
		})
	}
	wg.Wait()
}

// loadSaved has a saved state loaded into a cluster that is unused and may begin with one. With standby: sync, the
// state waits for the gate, as clients do.
func (r *Reconciler) loadSaved(ctx context.Context, h *hosted.Service, c *catalog.ClusterView) {
	if r.Services.WhyHeld(c) == "" {
		r.StartLoads.Look(ctx, r.Transfer.StateTarget(c, h))
	}
}

// deploy proposes the definition unless the service already has it. It then adopts
// durables that subscribers created.
func (r *Reconciler) deploy(ctx context.Context, h *hosted.Service, v *catalog.View, c *catalog.ClusterView) {
	revision := v.Revision
	definition := translate.Deployment(revision, c)
	rules, define := translate.RuleSet(v, c)
	var have uint64
	waits := false // the definition has to wait until the cluster is resumed
	revives := false
	var rematched []*statepb.AdoptDurable
	if err := h.Group.Do(ctx, func(cluster.Now) {
		have = h.Machine.Revision()
		revives = v.Forced() && revivesStore(h.Machine.Machine, c)
		waits = h.Machine.Suspended() && h.Machine.Deletes(definition, rules)
		if v.Level >= catalog.LevelQueues {
			rematched = h.Machine.Rematched(definition)
		}
	}); err != nil {
		return
	}
	if have >= v.Revision {
		r.adopt(ctx, h, v, c)
		h.Revision.Store(have)
		return
	}
	r.Transfer.EndStreams(v, c)
	if waits || have == 0 && r.yield(ctx, h, c) || r.Repair.SavesFirst(ctx, h, v, c, have) || r.Transfer.Departs(ctx, h, v, c) {
		return
	}
	if have == 0 && h.Judged.Load() == nil && readonly.Limited(v, c) {
		return // clients may not use the stores before it is known which are read-only
	}
	if have == 0 {
		if err := r.beginAtRealmLevel(ctx, h, v, c); err != nil {
			r.Process.Logger.Warn("definition not deployed", "cluster", c.Name, "revision", v.Revision, "err", err)
			return
		}
		if !r.beginsSuspended(ctx, h, v, c) {
			return
		}
	}
	if have == 0 && c.Epoch > 0 {
		kept, err := r.Transfer.WithDeparting(ctx, v, c)
		if err != nil {
			r.Process.Logger.Warn("definition not deployed", "cluster", c.Name, "revision", v.Revision, "err", err)
			return
		}
		if len(kept.Stores) > len(c.Stores) { // the definition itself deletes these stores later
			c, revision = kept, revision-1
			definition = translate.Deployment(revision, c)
			rules, define = translate.RuleSet(v, c)
		}
	}
	if err := errors.Join(r.reachLevel(ctx, h, c, definition, rules, rematched), r.floorTokens(ctx, h, v, c, definition)); err != nil {
		r.Process.Logger.Warn("definition not deployed", "cluster", c.Name, "revision", v.Revision, "err", err)
		return
	}
	command := store.AppendDeploy(nil, definition)
	if define {
		if why := r.Peers.Lacking(ctx, peers.FeatureDurables, c.Servers(), peers.AskAlways).Until(); why != "" {
			r.Process.Logger.Warn("definition not deployed", "cluster", c.Name, "revision", v.Revision, "until", why)
			return
		}
		command = store.AppendDefine(nil, definition, rules)
	}
	result, err := r.proposeDefinition(ctx, c, h, command, have == 0, revives)
	switch {
	case err != nil:
		r.Process.Logger.Warn("definition not deployed", "cluster", c.Name, "revision", v.Revision, "err", err)
	case result.Code == store.OK || result.Code == store.Stale || result.Code == store.NameTaken:
		r.adopt(ctx, h, v, c)
		h.Revision.Store(revision)
		r.Process.Logger.Info("definition deployed", "cluster", c.Name, "revision", revision)
	default:
		r.Process.Logger.Error("definition refused", "cluster", c.Name, "revision", v.Revision, "result", result.Code.String(), "detail", result.Detail)
	}
}

// beginAtRealmLevel gives a cluster without a definition the level of its realm. If some of its servers run an earlier
// release, the cluster gets the newest level that they know.
func (r *Reconciler) beginAtRealmLevel(ctx context.Context, h *hosted.Service, v *catalog.View, c *catalog.ClusterView) error {
	for level := uint32(v.Level); level > 0; level-- {
		why, err := r.Realm.BarsLevel(ctx, level, c.ReplicaServers())
		if err != nil {
			return err
		}
		if why == "" {
			_, err = submit.One[store.Result](ctx, h.Group, store.AppendRaise(nil, store.Level(level)))
			return err
		}
		r.Process.Logger.Warn("the cluster begins below the level of its realm", "cluster", c.Name, "level", level, "why", why)
	}
	return nil
}

// reachLevel raises the level of a cluster as far as its definition needs. Below that, the cluster would refuse
// operators and the rules of queues, and overlook links, the key unwanted, and new matchers.
func (r *Reconciler) reachLevel(ctx context.Context, h *hosted.Service, c *catalog.ClusterView, definition *statepb.Deploy,
	rules *statepb.RuleSet, rematched []*statepb.AdoptDurable) error {
	t := r.Finder.TargetOf(c, h)
	if level, name := store.LevelOfMatchers(definition); level > 0 {
		if err := t.ReachLevel(ctx, level, "the matcher of durable "+name); err != nil {
			return err
		}
	}
	if level := store.LevelOfRules(rules); level > 0 {
		return t.ReachLevel(ctx, level, "a rule of the definition")
	}
	if len(rematched) > 0 {
		return t.ReachLevel(ctx, store.LevelQueues, "the new matcher of durable "+rematched[0].Durable.Name)
	}
	if i := slices.IndexFunc(c.Stores, func(s catalog.StoreView) bool { return s.RefuseUnwanted }); i >= 0 {
		return t.ReachLevel(ctx, store.LevelUnwanted, "the key unwanted of store "+c.Stores[i].Name)
	}
	for i := range c.Stores {
		if pairs := c.Stores[i].Outgoing; len(pairs) > 0 {
			return t.ReachLevel(ctx, store.LevelLinks, "link "+pairs[0].Link)
		}
	}
	return nil
}

// yieldTime is how long the first leader of a new cluster tries to hand leadership to
// the preferred service.
const yieldTime = 300 * time.Millisecond

// yield hands the leadership of an unused cluster to the service with the first rank.
// Otherwise the servers that start fastest would lead every cluster of a new realm. It
// reports whether another service leads now.
func (r *Reconciler) yield(ctx context.Context, h *hosted.Service, c *catalog.ClusterView) bool {
	first := slices.IndexFunc(c.Services, func(s catalog.ServiceView) bool { return rank(c, s.ReplicaID) == 0 })
	preferred := c.Services[first].ReplicaID
	if preferred == h.Seat {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, yieldTime)
	defer cancel()
	for h.Group.Leads() {
		if err := h.Group.HandOver(ctx, map[uint64]int{preferred: 1}); err != nil {
			return false
		}
		if !process.Pause(ctx, yieldTime/10) { // the preferred service is not connected yet, or leads now
			return !h.Group.Leads()
		}
	}
	return true
}

// beginsSuspended suspends a new cluster before it gets its stores, if a restore has defined it, or if it is a part of a suspended one.
// It returns false if that has failed.
func (r *Reconciler) beginsSuspended(ctx context.Context, h *hosted.Service, v *catalog.View, c *catalog.ClusterView) bool {
	if c.Epoch > 0 || !realmnode.OfRestore(v, c) && !r.partOfSuspended(ctx, v, c) {
		return true
	}
	result, err := submit.One[store.Result](ctx, h.Group, store.AppendSuspend(nil, int64(c.Tuning.SuspendGrace)))
	return err == nil && result.Code == store.OK
}

func (r *Reconciler) partOfSuspended(ctx context.Context, v *catalog.View, c *catalog.ClusterView) bool {
	if c.PartOf == "" {
		return false
	}
	for _, st := range r.Services.AskLeaders(ctx, v, func(other *catalog.ClusterView) bool { return other.Name == c.PartOf }) {
		if st.Suspended {
			return true
		}
	}
	return false
}
