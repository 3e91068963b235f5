package readonly

import (
	"context"
	"fmt"
	"slices"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/base/translate"
	"github.com/perdure/perdure/server/internal/state/realmnode"
)

// switchTimeout is how long SetReadOnly waits for clusters. One without a leader follows when
// it has one.
const switchTimeout = 5 * time.Second

// SetReadOnly implements perdurepb.AdminServer.
func (sw *Switcher) SetReadOnly(ctx context.Context, m *perdurepb.SetReadOnlyRequest) (*perdurepb.SetReadOnlyResponse, error) {
	r, err := sw.setReadOnly(ctx, m)
	if err != nil || m.GetStore() != "" {
		return r, err
	}
	for _, part := range sw.Realm.View().OtherParts(m.GetCluster()) {
		more, err := sw.setReadOnly(ctx, &perdurepb.SetReadOnlyRequest{Cluster: part, ReadOnly: m.GetReadOnly()})
		if err != nil {
			return nil, err
		}
		r.Warnings = append(r.Warnings, more.GetWarnings()...)
	}
	return r, nil
}

func (sw *Switcher) setReadOnly(ctx context.Context, m *perdurepb.SetReadOnlyRequest) (*perdurepb.SetReadOnlyResponse, error) {
	v, part, err := sw.partNamed(m)
	if err != nil {
		return nil, fault.Of(err)
	}
	r, err := sw.Realm.Submit(ctx, catalog.SetAccess{Part: part, ReadOnly: m.GetReadOnly()}.Encode(), true)
	if f := realmnode.ChangeFault(ctx, r, err, "nothing was changed, or it is not known whether it was"); f != nil {
		return nil, f
	}
	sw.Process.Logger.Info("an operator set what is read-only", "cluster", m.GetCluster(), "store", m.GetStore(), "read_only", m.GetReadOnly())
	sw.noteAccess(ctx, m)
	v, late := sw.awaitAccess(ctx, v, part, m.GetReadOnly())
	out := &perdurepb.SetReadOnlyResponse{Warnings: late}
	if !m.GetReadOnly() {
		out.Warnings = append(out.Warnings, stillReadOnly(v, part)...)
	}
	c := v.ClusterByID(part.Cluster)
	state, err := schedulePart(v, c, storeOf(c, part)).At(time.Now())
	if err == nil && !state.Until.IsZero() {
		out.Until = translate.UntilText(state.Until.UnixNano())
	}
	return out, nil
}

// partNamed finds what a request names.
func (sw *Switcher) partNamed(m *perdurepb.SetReadOnlyRequest) (v *catalog.View, part catalog.Part, err error) {
	if m.GetCluster() == "" {
		if m.GetStore() != "" {
			return nil, part, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "name the cluster of store %s, too", m.GetStore())
		}
		if err := sw.Realm.Forming(); err != nil {
			return nil, part, err
		}
		return sw.Realm.View(), part, nil
	}
	c, err := sw.Finder.ClusterNamed(m.GetCluster())
	if err != nil {
		return nil, part, err
	}
	for _, other := range sw.Realm.View().Parts(m.GetCluster()) {
		if other.StoreByName(m.GetStore()) != nil {
			c = other
		}
	}
	part.Cluster = c.ID
	if m.GetStore() != "" {
		i := slices.IndexFunc(c.Stores, func(st catalog.StoreView) bool { return st.Name == m.GetStore() })
		if i < 0 {
			names := make([]string, len(c.Stores))
			for i := range c.Stores {
				names[i] = c.Stores[i].Name
			}
			return nil, part, fault.Newf(perdurepb.Reason_REASON_NO_SUCH_STORE, "cluster %s has no store %q%s", c.Name, m.GetStore(), fault.Suggest(m.GetStore(), names))
		}
		part.Store = c.Stores[i].ID
	}
	return sw.Realm.View(), part, nil
}

func storeOf(c *catalog.ClusterView, p catalog.Part) *catalog.StoreView {
	if c == nil || p.Store == 0 {
		return nil
	}
	return c.Store(p.Store)
}

// awaitAccess waits until the realm and the clusters of a part have switched it. before is the
// view from before the command. awaitAccess returns a warning for each cluster that has not
// switched in time.
func (sw *Switcher) awaitAccess(ctx context.Context, before *catalog.View, part catalog.Part, readOnly bool) (v *catalog.View, late []string) {
	ctx, cancel := context.WithTimeout(ctx, switchTimeout)
	defer cancel()
	ctx, cancel = process.BeforeDeadline(ctx)
	defer cancel()
	for {
		var changed <-chan struct{}
		v, changed = sw.Realm.Watch()
		if v.Changes != before.Changes && v.Access.Hands[part].ReadOnly == readOnly && (v.Access.Of(part) != nil) == readOnly {
			break
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return v, []string{"the command is recorded, and takes effect when the realm group has a leader"}
		}
	}
	known := [2]uint64{v.Revision, v.Changes}
	judged := map[uint64]bool{}
	for {
		waits := func(c *catalog.ClusterView) bool { return !judged[c.ID] && (part.Cluster == 0 || part.Cluster == c.ID) }
		for id, st := range sw.Services.AskLeaders(ctx, v, waits) {
			judged[id] = slices.Compare(st.Judged[:], known[:]) >= 0
		}
		late = nil
		for i := range v.Clusters {
			if c := &v.Clusters[i]; waits(c) {
				late = append(late, fmt.Sprintf("cluster %s has not applied it yet; it does when it has a leader", c.Name))
			}
		}
		if late == nil {
			return v, nil
		}
		if !process.Pause(ctx, realmnode.Retry) {
			return v, late
		}
	}
}

// stillReadOnly says what keeps a part read-only that an operator has made read-write, and which
// parts of it are.
func stillReadOnly(v *catalog.View, part catalog.Part) (why []string) {
	for _, r := range v.Access.ReadOnly {
		around := r.Part == catalog.Part{} || r.Part == catalog.Part{Cluster: part.Cluster}
		within := part == catalog.Part{} || part.Store == 0 && r.Cluster == part.Cluster
		if r.Part != part && (around || within) {
			why = append(why, r.Why)
		}
	}
	return why
}

// noteAccess makes an event of a switch between read-only and read-write.
func (sw *Switcher) noteAccess(ctx context.Context, m *perdurepb.SetReadOnlyRequest) {
	kind, part := eventlog.ReadWrite, "the realm"
	if m.GetReadOnly() {
		kind = eventlog.ReadOnly
	}
	if m.GetStore() != "" {
		part = "store " + m.GetStore()
	} else if m.GetCluster() != "" {
		part = "cluster " + m.GetCluster()
	}
	sw.Process.Events.Add(kind, m.GetCluster(), "%s is %s%s", part, kind.Name, guard.By(ctx))
}
