package states

import (
	"context"
	"fmt"
	"slices"

	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// place returns where the machines of a cluster run.
func (s *States) place(c *catalog.ClusterView) store.Place {
	at := store.Place{Cluster: c.ID, Epoch: c.Epoch}
	v, _ := s.options.Realm()
	if v != nil {
		at.Realm = v.RealmID
	}
	return at
}

// clusterID returns [statefile.Manifest.ClusterID].
func clusterID(at store.Place) string { return fmt.Sprintf("%x-%d", at.Realm, at.Cluster) }

// lineage returns the lineage that a store continues when it loads a store of the file, or 0. It continues one only if its ids jump,
// so that it uses none again. They do in a used store, and behind the fork with which an epoch begins.
func (l *loading) lineage(m *store.Machine, saved *statefile.StoreSummary, to store.Store) uint64 {
	c, file := l.t.Cluster, l.manifest
	if l.lineages != nil || to.Name() != saved.Name {
		return l.lineages[saved.Name]
	}
	at := l.s.place(c)
	own := file.ClusterID == "" || file.ClusterID == clusterID(at)
	beginsEpoch := c.StateHash == file.StateHash && to.Untouched() && len(to.Forks()) > 0
	if own && (beginsEpoch || m.AsSaved(at, file, saved)) {
		return file.Lineages[saved.Name]
	}
	return 0
}

// prepareIDs lets the realm and the cluster record where the ids of the file end. Only programs that keep
// revisions need the record of the cluster, so only a file with keys raises the level for it.
func (l *loading) prepareIDs(ctx context.Context) error {
	keyed := slices.ContainsFunc(l.durables, func(d statefile.Durable) bool { return d.Kind.Keyed() })
	if keyed && l.t.Cluster.StateHash == "" {
		if err := l.t.Reach(ctx, store.LevelFork, "recording the last revision of a restore", false); err != nil {
			l.s.options.Logger.Warn("watchers cannot tell revisions from before this load", "cluster", l.t.Cluster.Name, "err", err)
		}
	}
	return l.t.Reserve(ctx, l.manifest, l.targets)
}
