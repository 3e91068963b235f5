package readonly

import (
	"context"
	"slices"
	"sync"
	"time"

	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/realm/schedule"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/base/submit"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/internal/state/realmnode"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/store"
)

// Options are what a Switcher needs.
type Options struct {
	Process        *process.Process
	Peers          *peers.Peers
	Realm          *realmnode.Node
	Services       *hosted.Table
	Finder         *route.Finder
	WakeReconciler process.Signal
	WakeReadOnly   process.Signal
}

// Switcher switches what this server leads between read-only and read-write. The leader of the
// realm group tells the state machine of the realm, which then refuses definitions. The leader
// of each cluster tells that of the cluster, which refuses messages and durables. Both compute
// the state from the same view of the realm, so clusters also switch while the realm group has
// no leader. A switch is an entry of the log, and takes effect there on all members.
type Switcher struct {
	Options

	view *catalog.View // that run saw last
	uses bool          // whether it limits anything, so that most realms cost nothing

	mu   sync.Mutex
	done map[uint64]judgement // by group
	busy map[uint64]bool      // by group
}

// judgement remembers for what the state of a group was computed.
type judgement struct {
	view *catalog.View
	term uint64
	next time.Time // when it has to be computed again; zero: when view or term change
	set  int64     // the wall clocks less the monotonic one; it changes when somebody sets them
}

const (
	// readOnlyEvery is how often the clock is compared with the next switch, because somebody
	// may set the clock.
	readOnlyEvery = time.Second
	// clockDifference bounds by how much the clock of a new leader is expected to be behind.
	clockDifference = time.Minute
)

// New returns a Switcher. Run does its work.
func New(o Options) *Switcher {
	return &Switcher{Options: o, done: map[uint64]judgement{}, busy: map[uint64]bool{}}
}

// Run switches until ctx ends.
func (sw *Switcher) Run(ctx context.Context) {
	timer := time.NewTimer(readOnlyEvery)
	defer timer.Stop()
	for {
		v, changed := sw.Realm.Watch()
		wait := readOnlyEvery
		if v != nil && v.Founded {
			if next := sw.look(ctx, v); !next.IsZero() {
				wait = min(wait, max(time.Until(next), time.Millisecond))
			}
		}
		timer.Reset(wait)
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-sw.WakeReadOnly:
		case <-timer.C:
		}
	}
}

// look begins to judge every group that this server leads, if its state may have changed. It
// does not wait, because a leader without a majority would delay the others. It returns the
// next switch that it knows.
func (sw *Switcher) look(ctx context.Context, v *catalog.View) (next time.Time) {
	if v != sw.view {
		sw.view, sw.uses = v, len(v.Access.Hands) > 0 || len(realm.Uses(v.Realm, "read_write")) > 0
	}
	if g := sw.Realm.Group(); g != nil && g.Leads() && (sw.uses || len(v.Access.ReadOnly) > 0) {
		next = sw.begin(v, catalog.RealmGroup, g, func() (time.Time, bool) { return sw.judgeRealm(ctx, g, v) })
	}
	for _, h := range sw.Services.All() {
		c := v.ClusterByID(h.Cluster)
		if c == nil || !h.Leads() {
			continue
		}
		if since := h.ReadOnly.Load(); (since == nil || len(since.List) == 0) && (!sw.uses || !Limited(v, c)) {
			h.Judged.Store(v)
			continue
		}
		next = schedule.Earlier(next, sw.begin(v, c.ID, h.Group, func() (time.Time, bool) { return sw.judgeCluster(ctx, h, v, c) }))
	}
	return next
}

// begin calls judge on a goroutine of its own, unless its last result still holds. Then it
// returns until when. judge returns that, too, and false if it failed.
func (sw *Switcher) begin(v *catalog.View, group uint64, g *cluster.Group, judge func() (time.Time, bool)) (next time.Time) {
	_, term := g.Leader()
	set := g.Wall() - g.Mono()
	sw.mu.Lock()
	defer sw.mu.Unlock()
	if sw.busy[group] {
		return next
	}
	j := sw.done[group]
	if j.view == v && j.term == term && time.Duration(set-j.set).Abs() < readOnlyEvery && (j.next.IsZero() || time.Now().Before(j.next)) {
		return j.next
	}
	sw.busy[group] = true
	sw.Process.Go(func() {
		next, ok := judge()
		sw.mu.Lock()
		defer sw.mu.Unlock()
		delete(sw.busy, group)
		delete(sw.done, group)
		if ok {
			sw.done[group] = judgement{v, term, next, set}
			sw.WakeReadOnly.Send() // the view may have changed meanwhile
		}
	})
	return next
}

// moment returns for which time to judge a group, in its cluster time. last is the time of the
// last judgement. The clock of another leader may have been a little ahead.
func moment(wall, last int64) time.Time {
	if last > wall && last-wall < int64(clockDifference) {
		wall = last
	}
	return time.Unix(0, wall)
}

// local converts a cluster time to the clock of this server.
func local(next, now time.Time) time.Time {
	if next.IsZero() {
		return next
	}
	return time.Now().Add(next.Sub(now))
}

// judgeRealm has the state machine of the realm know what is read-only.
func (sw *Switcher) judgeRealm(ctx context.Context, g *cluster.Group, v *catalog.View) (next time.Time, ok bool) {
	var now time.Time
	if err := g.Do(ctx, func(n cluster.Now) { now = moment(n.Wall, v.Access.Time) }); err != nil {
		return next, false
	}
	want, next, err := readOnlyParts(v, now)
	if err != nil {
		sw.Process.Logger.Error("it is not known when the realm is read-only", "err", err)
		return next, false
	}
	if !slices.Equal(want, v.Access.ReadOnly) {
		result, err := submit.One[catalog.Result](ctx, g, catalog.Switch{Revision: v.Revision, Changes: v.Changes, Time: now.UnixNano(), ReadOnly: want}.Encode())
		if err != nil || result.Code != catalog.OK && result.Code != catalog.Conflict {
			sw.Process.Logger.Warn("the realm does not know yet what is read-only", "result", result.String(), "err", err)
			return next, false
		}
	}
	return local(next, now), true
}

// judgeCluster has the state machine of a cluster know which stores are read-only.
func (sw *Switcher) judgeCluster(ctx context.Context, h *hosted.Member, v *catalog.View, c *catalog.ClusterView) (next time.Time, ok bool) {
	var now time.Time
	var have []store.ReadOnlyStore
	if err := h.Group.Do(ctx, func(n cluster.Now) {
		now, have = moment(n.Wall, h.Core.AccessTime()), h.Core.ReadOnly()
	}); err != nil {
		return next, false
	}
	logger := sw.Process.Logger.With("cluster", c.Name)
	want, next, err := readOnlyStores(v, c, now)
	if err != nil {
		logger.Error("it is not known when the cluster is read-only", "err", err)
		return next, false
	}
	if !slices.Equal(want, have) {
		command := &statepb.Access{Revision: v.Revision, Changes: v.Changes, Time: now.UnixNano()}
		for _, s := range want {
			command.ReadOnly = append(command.ReadOnly, &statepb.ReadOnlyStore{Store: s.Store, Until: s.Until, Why: s.Why})
		}
		result, err := submit.One[store.Result](ctx, h.Group, store.AppendAccess(nil, command))
		if err != nil || result.Code != store.OK {
			logger.Warn("the cluster does not know yet which stores are read-only", "result", result.Detail, "err", err)
			return next, false
		}
		logger.Info("stores switched", "read_only", len(want), "of", len(c.Stores))
	}
	if h.Judged.Swap(v) == nil {
		sw.WakeReconciler.Send() // the definition of a new cluster may wait for that
	}
	return local(next, now), true
}
