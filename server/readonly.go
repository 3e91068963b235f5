package server

import (
	"context"
	"slices"
	"sync"
	"time"
	_ "time/tzdata"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/realm/schedule"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/store"
)

// readOnly switches what this server leads between read-only and read-write. The leader of the
// realm group tells the state machine of the realm, which then refuses definitions. The leader
// of each cluster tells that of the cluster, which refuses messages and durables. Both compute
// the state from the same view of the realm, so clusters also switch while the realm group has
// no leader. A switch is an entry of the log, and takes effect there on all members.
type readOnly struct {
	server *Server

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
}

// readOnlyStoresSince are the read-only stores of a cluster, since an entry of its log.
type readOnlyStoresSince struct {
	entry uint64
	list  []store.ReadOnlyStore
}

const (
	// readOnlyEvery is how often the clock is compared with the next switch, because somebody
	// may set the clock.
	readOnlyEvery = time.Second
	// clockDifference bounds by how much the clock of a new leader is expected to be behind.
	clockDifference = time.Minute
)

func newReadOnly(s *Server) *readOnly {
	return &readOnly{server: s, done: map[uint64]judgement{}, busy: map[uint64]bool{}}
}

func (r *readOnly) run(ctx context.Context) {
	timer := time.NewTimer(readOnlyEvery)
	defer timer.Stop()
	for {
		v, changed := r.server.realm.watch()
		wait := readOnlyEvery
		if v != nil && v.Founded {
			if next := r.look(ctx, v); !next.IsZero() {
				wait = min(wait, max(time.Until(next), time.Millisecond))
			}
		}
		timer.Reset(wait)
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-r.server.wakeReadOnly:
		case <-timer.C:
		}
	}
}

// look begins to judge every group that this server leads, if its state may have changed. It
// does not wait, because a leader without a majority would delay the others. It returns the
// next switch that it knows.
func (r *readOnly) look(ctx context.Context, v *catalog.View) (next time.Time) {
	if v != r.view {
		r.view, r.uses = v, len(v.Access.Hands) > 0 || len(realm.Uses(v.Realm, "read_write")) > 0
	}
	if g := r.server.realm.group(); g != nil && g.Leads() && (r.uses || len(v.Access.ReadOnly) > 0) {
		_, term := g.Leader()
		next = r.begin(v, catalog.RealmGroup, term, func() (time.Time, bool) { return r.judgeRealm(ctx, g, v) })
	}
	for _, h := range r.server.all() {
		c := v.ClusterByID(h.cluster)
		if c == nil || !h.leads() {
			continue
		}
		if since := h.readOnly.Load(); (since == nil || len(since.list) == 0) && (!r.uses || !limited(v, c)) {
			h.judged.Store(v)
			continue
		}
		_, term := h.group.Leader()
		next = schedule.Earlier(next, r.begin(v, c.ID, term, func() (time.Time, bool) { return r.judgeCluster(ctx, h, v, c) }))
	}
	return next
}

// begin calls judge on a goroutine of its own, unless its last result still holds. Then it
// returns until when. judge returns that, too, and false if it failed.
func (r *readOnly) begin(v *catalog.View, group, term uint64, judge func() (time.Time, bool)) (next time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.busy[group] {
		return next
	}
	if j := r.done[group]; j.view == v && j.term == term && (j.next.IsZero() || time.Now().Before(j.next)) {
		return j.next
	}
	r.busy[group] = true
	r.server.wg.Go(func() {
		next, ok := judge()
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.busy, group)
		delete(r.done, group)
		if ok {
			r.done[group] = judgement{v, term, next}
			r.server.wakeReadOnly.send() // the view may have changed meanwhile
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
func (r *readOnly) judgeRealm(ctx context.Context, g *cluster.Group[catalog.Result], v *catalog.View) (next time.Time, ok bool) {
	var now time.Time
	if err := g.Do(ctx, func(n cluster.Now) { now = moment(n.Wall, v.Access.Time) }); err != nil {
		return next, false
	}
	want, next, err := readOnlyParts(v, now)
	if err != nil {
		r.server.logger.Error("it is not known when the realm is read-only", "err", err)
		return next, false
	}
	if !slices.Equal(want, v.Access.ReadOnly) {
		result, err := propose(ctx, g, catalog.Switch{Revision: v.Revision, Changes: v.Changes, Time: now.UnixNano(), ReadOnly: want}.Encode())
		if err != nil || result.Code != catalog.OK && result.Code != catalog.Conflict {
			r.server.logger.Warn("the realm does not know yet what is read-only", "result", result.String(), "err", err)
			return next, false
		}
	}
	return local(next, now), true
}

// judgeCluster has the state machine of a cluster know which stores are read-only.
func (r *readOnly) judgeCluster(ctx context.Context, h *hosted, v *catalog.View, c *catalog.ClusterView) (next time.Time, ok bool) {
	var now time.Time
	var have []store.ReadOnlyStore
	if err := h.group.Do(ctx, func(n cluster.Now) {
		now, have = moment(n.Wall, h.service.AccessTime()), h.service.ReadOnly()
	}); err != nil {
		return next, false
	}
	logger := r.server.logger.With("cluster", c.Name)
	want, next, err := readOnlyStores(v, c, now)
	if err != nil {
		logger.Error("it is not known when the cluster is read-only", "err", err)
		return next, false
	}
	if !slices.Equal(want, have) {
		if why := r.server.lacking(ctx, featureReadOnly, serversOf(c), askIfNeeded).until(); why != "" {
			logger.Warn("the cluster does not become read-only or read-write until " + why)
			return next, false
		}
		command := &statepb.Access{Revision: v.Revision, Changes: v.Changes, Time: now.UnixNano()}
		for _, s := range want {
			command.ReadOnly = append(command.ReadOnly, &statepb.ReadOnlyStore{Store: s.Store, Until: s.Until, Why: s.Why})
		}
		result, err := propose(ctx, h.group, store.AppendAccess(nil, command))
		if err != nil || result.Code != store.OK {
			logger.Warn("the cluster does not know yet which stores are read-only", "result", result.Detail, "err", err)
			return next, false
		}
		logger.Info("stores switched", "read_only", len(want), "of", len(c.Stores))
	}
	if h.judged.Swap(v) == nil {
		r.server.wakeReconciler.send() // the definition of a new cluster may wait for that
	}
	return local(next, now), true
}

// readOnly returns the error for a client whose request needs a store that is not read-only. It
// returns nil if the store is not, as far as this server knows.
func (t *target) readOnly() *fault.Fault {
	if r := findReadOnly(t.hosted, t.store.ID); r != nil {
		return fault.OfResult(r.Refuses("nothing is published"))
	}
	return nil
}

func findReadOnly(h *hosted, id uint64) *store.ReadOnlyStore {
	since := h.readOnly.Load()
	if since == nil {
		return nil
	}
	if i := slices.IndexFunc(since.list, func(r store.ReadOnlyStore) bool { return r.Store == id }); i >= 0 {
		return &since.list[i]
	}
	return nil
}

// readOnlyStore describes the state of a store for the status.
func (h *hosted) readOnlyStore(id uint64) *perdurepb.ReadOnly {
	r := findReadOnly(h, id)
	if r == nil {
		return nil
	}
	return &perdurepb.ReadOnly{Until: untilText(r.Until), Why: r.Why}
}

// readOnlyPart describes the state of the realm or of a cluster for the status.
func readOnlyPart(v *catalog.View, p catalog.Part) *perdurepb.ReadOnly {
	r := v.Access.Of(p)
	if r == nil {
		return nil
	}
	return &perdurepb.ReadOnly{Until: untilText(r.Until), Why: r.Why}
}

func untilText(at int64) string {
	if at == 0 {
		return ""
	}
	return time.Unix(0, at).UTC().Format(time.RFC3339)
}
