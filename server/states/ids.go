package states

import (
	"context"
	"fmt"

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

// restores reports whether other servers, or a deleted store, may have given the ids that a store of the file would continue with.
// A store that has been used or forked jumps in any case.
func (l *loading) restores(saved *statefile.StoreSummary, to store.Store) bool {
	if to.LastID() != 0 {
		return false
	}
	return saved.LastID != 0 || l.manifest.ClusterID != clusterID(l.s.place(l.t.Cluster))
}

// restoreFloor returns the epoch in which restored stores continue, or 0 if the load restores none.
// A cluster that is formed again has its floors from the realm.
func (l *loading) restoreFloor(m *store.Machine) uint32 {
	v, _ := l.s.options.Realm()
	if v == nil || v.Level < catalog.LevelSafe || l.t.Cluster.StateHash != "" {
		return 0
	}
	floor := uint32(0)
	for i, target := range l.targets {
		saved := &l.manifest.Stores[i]
		if to, ok := m.Store(target.Store); ok && target.Lineage == 0 && l.restores(saved, to) {
			floor = max(floor, store.RestoreFloor(int(saved.Epoch)))
		}
	}
	return floor
}

// prepareIDs lets the realm and the cluster record where the ids of the file end, and where the stores continue.
func (l *loading) prepareIDs(ctx context.Context) error {
	if l.floor != 0 {
		if err := l.t.Reach(ctx, store.LevelRestore, "new ids after a restore", false); err != nil {
			return err
		}
	}
	return l.t.Reserve(ctx, l.manifest, l.targets, l.floor)
}
