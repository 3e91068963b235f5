package reconcile

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm/catalog"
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
func (r *Reconciler) deployAll(ctx context.Context, v *catalog.View, list []*hosted.Member) {
	if v.Level < cluster.MinimumLevel {
		return // the realm rises first
	}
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
			if err := r.rise(ctx, h, v); err != nil {
				r.Process.Logger.Warn("level not raised", "cluster", h.Known.Name, "err", err)
				return
			}
			r.deploy(ctx, h, v, v.ClusterByID(h.Cluster))
			r.loadSaved(ctx, h, v.ClusterByID(h.Cluster))
			r.Transfer.TakeStores(ctx, h, v, v.ClusterByID(h.Cluster))
		})
	}
	wg.Wait()
}

// loadSaved has a saved state loaded into a cluster that is unused and may begin with one. With standby: sync, the
// state waits for the gate, as clients do.
func (r *Reconciler) loadSaved(ctx context.Context, h *hosted.Member, c *catalog.ClusterView) {
	if r.Services.WhyHeld(c) == "" {
		r.StartLoads.Look(ctx, r.Transfer.StateTarget(c, h))
	}
}

// deploy proposes the definition unless the service already has it. It then adopts
// durables that subscribers created.
func (r *Reconciler) deploy(ctx context.Context, h *hosted.Member, v *catalog.View, c *catalog.ClusterView) {
	revision := v.Revision
	definition := translate.Deployment(revision, c)
	rules := translate.RuleSet(v, c)
	var have uint64
	waits := false // the definition has to wait until the cluster is resumed
	revives := false
	if err := h.Group.Do(ctx, func(cluster.Now) {
		have = h.Core.Revision()
		revives = v.Forced() && revivesStore(h.Core.Machine, c)
		waits = h.Core.Suspended() && h.Core.Deletes(definition, rules)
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
	if have == 0 && !r.beginsSuspended(ctx, h, v, c) {
		return
	}
	if have == 0 && c.Epoch > 0 {
		kept := r.Transfer.WithDeparting(ctx, v, c)
		if len(kept.Stores) > len(c.Stores) { // the definition itself deletes these stores later
			c, revision = kept, revision-1
			definition = translate.Deployment(revision, c)
			rules = translate.RuleSet(v, c)
		}
	}
	needs := max(store.LevelOfMatchers(definition), store.LevelOfRules(rules))
	if err := errors.Join(r.Finder.TargetOf(c, h).ReachLevel(ctx, needs, "the definition"), floorTokens(ctx, h, v, definition)); err != nil {
		r.Process.Logger.Warn("definition not deployed", "cluster", c.Name, "revision", v.Revision, "err", err)
		return
	}
	result, err := r.proposeDefinition(ctx, c, h, store.AppendDefine(nil, definition, rules), have == 0, revives)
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

// rise gives a new cluster the level of its realm, and one with old data the minimum level.
func (r *Reconciler) rise(ctx context.Context, h *hosted.Member, v *catalog.View) error {
	var have store.Level
	var defined bool
	if err := h.Group.Do(ctx, func(cluster.Now) { have, defined = h.Core.Level(), h.Core.Revision() > 0 }); err != nil {
		return err
	}
	switch {
	case defined && have < cluster.MinimumLevel:
		return r.Finder.TargetOf(v.ClusterByID(h.Cluster), h).ReachLevel(ctx, cluster.MinimumLevel, "this version")
	case !defined && have < store.Level(v.Level):
		_, err := submit.One[store.Result](ctx, h.Group, store.AppendRaise(nil, store.Level(v.Level)))
		return err
	}
	return nil
}

// yieldTime is how long the first leader of a new cluster tries to hand leadership to
// the preferred service.
const yieldTime = 300 * time.Millisecond

// yield hands the leadership of an unused cluster to the service with the first rank.
// Otherwise the servers that start fastest would lead every cluster of a new realm. It
// reports whether another service leads now.
func (r *Reconciler) yield(ctx context.Context, h *hosted.Member, c *catalog.ClusterView) bool {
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
func (r *Reconciler) beginsSuspended(ctx context.Context, h *hosted.Member, v *catalog.View, c *catalog.ClusterView) bool {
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
