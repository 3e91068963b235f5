package repair

import (
	"slices"

	"github.com/perdure/perdure/server/repairplan"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/states"
)

// A promotion forsakes the copies of the other site, and those of its own site that it does not keep. They may
// have confirmed messages that the cluster has lost. So their servers set them aside, whatever the realm's history
// says, and perdure site lost reads these files. The services get new replicas meanwhile.

// forsaken reports whether a copy has entries, and ends in an earlier era than that of its cluster.
func (rp *Repairer) forsaken(c *catalog.ClusterView, d realm.Durability, copyID uint64) bool {
	return repairplan.OfEarlierEra(c, rp.describe(c, d, copyID))
}

// nameOfForsaken returns the name for the state of a forsaken copy. A lossless promotion has lost nothing of
// a log of the era before it, unless that log shows a release.
func nameOfForsaken(c *catalog.ClusterView, log cluster.Log, id string) states.Name {
	d, err := cluster.Describe(log, 0)
	return states.Name{Kind: states.OldSite, Number: c.Era, ID: id, Recovered: err == nil && lostNothing(c.Began, d)}
}

// lostNothing reports whether an era has all that a log has confirmed. A gate with an empty set is still closing after a release.
func lostNothing(b *catalog.Beginning, d cluster.Description) bool {
	released := len(d.Newest.Gate) == 0 || slices.ContainsFunc(d.Newest.Gate, func(set []uint64) bool { return len(set) == 0 })
	return b != nil && b.Lossless && cluster.EraOf(d.LastTerm) == cluster.EraOf(b.Term) && d.Commit <= b.Last && !released
}

// forsakenCopies returns the forsaken copies of a cluster that no service has any more.
func (rp *Repairer) forsakenCopies(v *catalog.View, c *catalog.ClusterView) (list []leftover) {
	list = rp.oldCopies(c, nil, repairplan.Forsaken)
	here := slices.IndexFunc(c.All(), func(s catalog.ServiceView) bool { return s.ServerName == rp.Process.Name })
	for i, l := range list {
		list[i].service = rp.leftover(v, l.durability, l.copy).service
		if here >= 0 {
			list[i].service = c.All()[here].Name
		}
	}
	return list
}

// SetsAside reports whether this server may have a copy of a cluster or of its parts that is not set aside yet.
func (rp *Repairer) SetsAside(v *catalog.View, name string) bool {
	if rp.promotion.Load() < v.Promotions.Number() {
		return true
	}
	for _, l := range rp.leftovers.Range {
		if v.ClusterByID(l.(leftover).cluster.ID) == nil {
			return true // it may not know the name of that cluster
		}
	}
	return slices.ContainsFunc(v.Parts(name), func(c *catalog.ClusterView) bool { return len(rp.forsakenCopies(v, c)) > 0 })
}
