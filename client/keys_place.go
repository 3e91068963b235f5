package client

import (
	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/forgateway"
)

// historyOf joins the lineage of a store and the id of its map. The result is never that lineage, because the factor is odd.
func historyOf(lineage, mapID uint64) uint64 { return lineage ^ (mapID+1)*0x9e3779b97f4a7c15 }

// Place is for gateways. It returns where a watcher with [WithNewSnapshots] is after a delivery that comes before the end of its snapshot.
func (d Delivery) Place() forgateway.Place {
	e := d.event()
	if e == nil {
		return forgateway.Place{}
	}
	return forgateway.Place{After: uint64(d.ID()), Until: e.began, History: historyOf(d.Version().Lineage, d.MapID())}
}

// AfterPlace is for gateways. It makes a watch yield the remaining present values, and then the end of the snapshot. If the watch cannot
// continue there, it begins again as with [WithNewSnapshots].
func AfterPlace(p forgateway.Place) WatchOption {
	return watchOption(func(w *watchConfig) {
		w.AfterId, w.UntilId, w.Start = p.After, p.Until, perdurepb.WatchKeysRequest_START_VERSION
		w.snapshots, w.place = true, &p
	})
}

// continues reports whether a stream is of the map whose keys the application has, and remembers that map.
func (f *follower) continues(o *perdurepb.KeysOpened) bool {
	id := o.GetDurableId()
	if p := f.place; p != nil {
		f.place = nil
		if p.History != historyOf(o.GetLineage(), id) {
			return false
		}
	}
	// A fork or a move changes the id, too. So only a follower that may read all values again at any time compares it.
	if mayReadAgain := f.known != nil || f.snapshots; id == 0 || !mayReadAgain {
		return true
	}
	if f.mapID != 0 && f.mapID != id {
		return false
	}
	f.mapID = id
	return true
}
