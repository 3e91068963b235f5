package readonly

import (
	"cmp"
	"slices"
	"time"

	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/realm/schedule"
	"github.com/perdure/perdure/store"
)

// schedulePart returns what limits a part of the realm by itself. c and st are nil for the parts
// around them.
func schedulePart(v *catalog.View, c *catalog.ClusterView, st *catalog.StoreView) schedule.Part {
	var p schedule.Part
	var id catalog.Part
	defined := v.Realm
	if defined == nil {
		defined = &realm.Realm{}
	}
	switch {
	case c == nil:
		p = schedule.Part{Name: "realm " + defined.Name, Opens: "perdure realm read-write", Windows: defined.ReadWrite}
		if defined.Name == "" {
			p.Name = "the realm"
		}
	case st == nil:
		id.Cluster = c.ID
		p = schedule.Part{Name: "cluster " + c.Name, Opens: "perdure cluster read-write " + c.Name, Windows: c.ReadWrite}
	default:
		id.Cluster, id.Store = c.ID, st.ID
		p = schedule.Part{Name: "store " + st.Name, Opens: "perdure cluster read-write " + c.Name + " --store " + st.Name, Windows: st.ReadWrite}
	}
	if h, ok := v.Access.Hands[id]; ok {
		p.Hand = &schedule.Hand{ReadOnly: h.ReadOnly, At: time.Unix(0, h.At)}
	}
	return p
}

// Limited reports whether a cluster may ever be read-only, in whole or in part.
func Limited(v *catalog.View, c *catalog.ClusterView) bool {
	if v.Realm == nil {
		return false
	}
	if len(v.Access.Hands) > 0 || len(v.Realm.ReadWrite) > 0 {
		return true
	}
	for i := range c.Stores {
		if len(c.Stores[i].ReadWrite) > 0 {
			return true
		}
	}
	return len(c.ReadWrite) > 0
}

// readOnlyStores returns the stores of a cluster that are read-only at a time, and when that
// changes.
func readOnlyStores(v *catalog.View, c *catalog.ClusterView, now time.Time) (list []store.ReadOnlyStore, next time.Time, err error) {
	whole, cluster := schedulePart(v, nil, nil), schedulePart(v, c, nil)
	topologies := map[string]bool{} // a consumer needs an entry there, and subscribing must continue
	if v.Realm != nil {
		for _, host := range v.Realm.VirtualHosts {
			_, name, _ := host.Stores()
			topologies[name] = true
		}
	}
	for i := range c.Stores {
		parts := []schedule.Part{whole, cluster, schedulePart(v, c, &c.Stores[i])}
		if topologies[c.Stores[i].Name] {
			parts = parts[2:]
		}
		verdict, err := schedule.Judge(now, parts...)
		if err != nil {
			return nil, next, err
		}
		next = schedule.Earlier(next, verdict.Next)
		if verdict.ReadOnly {
			list = append(list, store.ReadOnlyStore{Store: c.Stores[i].ID, Until: nanoseconds(verdict.Until), Why: verdict.Why})
		}
	}
	slices.SortFunc(list, func(a, b store.ReadOnlyStore) int { return cmp.Compare(a.Store, b.Store) })
	return list, next, nil
}

// readOnlyParts returns the parts of the realm that are read-only by themselves at a time, and
// when that changes.
func readOnlyParts(v *catalog.View, now time.Time) (list []catalog.ReadOnlyPart, next time.Time, err error) {
	judge := func(id catalog.Part, p schedule.Part) {
		if err != nil || len(p.Windows) == 0 && p.Hand == nil {
			return
		}
		var verdict schedule.Verdict
		if verdict, err = schedule.Judge(now, p); err != nil {
			return
		}
		next = schedule.Earlier(next, verdict.Next)
		if verdict.ReadOnly {
			list = append(list, catalog.ReadOnlyPart{Part: id, Until: nanoseconds(verdict.Until), Why: verdict.Why})
		}
	}
	judge(catalog.Part{}, schedulePart(v, nil, nil))
	for i := range v.Clusters {
		c := &v.Clusters[i]
		if !Limited(v, c) {
			continue
		}
		judge(catalog.Part{Cluster: c.ID}, schedulePart(v, c, nil))
		for j := range c.Stores {
			judge(catalog.Part{Cluster: c.ID, Store: c.Stores[j].ID}, schedulePart(v, c, &c.Stores[j]))
		}
	}
	return list, next, err
}

func nanoseconds(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixNano()
}
