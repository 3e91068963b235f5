package sites

import (
	"slices"

	"github.com/perdure/perdure/internal/tray"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// A link or a door passes a recovered message on later, as it does any other. No transaction of the recovery can hold room for it there.
// So the plan says where such messages can push out newer ones. For example, rio has lost a message that had not crossed
// to hq, and a durable of hq has a message_limit. The plan names hq.

// noteOnward warns of the lost messages that travel on from their targets.
func (x *selection) noteOnward(lost []store.LostMessage) {
	wanted := func(by func(string) bool) bool {
		return slices.ContainsFunc(lost, func(l store.LostMessage) bool { return slices.ContainsFunc(l.Durables, by) })
	}
	if wanted(statefile.IsOutlet) {
		for _, r := range trailsToLimits(x.view, x.name) {
			if wanted(func(name string) bool { return name == statefile.OutletPrefix+r[1] }) {
				x.note("lost messages of store %s cross to store %s, and can push out newer ones at a limit there; "+
					"make room first, or give --store %[1]s --without %[3]s", x.name, r[len(r)-1], r[1])
			}
		}
	}
	inTray := func(name string) bool {
		_, ok := tray.Parse(name)
		return ok
	}
	for _, host := range x.view.Realm.VirtualHosts {
		if messages, _, letters := host.Stores(); x.name == letters || x.name == messages && wanted(inTray) {
			x.note("lost dead letters of store %s continue on their way, and can push out newer ones in a queue that drops its head; "+
				"make room first, or give up their durable with --without", x.name)
		}
	}
}

// trailsToLimits returns the trails from a store to those that may discard at a limit.
func trailsToLimits(v *catalog.View, from string) (trails []trail) {
	for _, c := range v.Clusters {
		for i := range c.Stores {
			if st := &c.Stores[i]; len(st.Incoming) > 0 && mayDiscard(st) {
				trails = append(trails, slices.DeleteFunc(trailsTo(v, st.Name), func(r trail) bool { return r[0] != from })...)
			}
		}
	}
	return trails
}

// mayDiscard is discardsOldest with retention, and with the rules that programs may give their durables.
func mayDiscard(st *catalog.StoreView) bool {
	for _, t := range st.Templates {
		if len(t.OwnRules) > 0 {
			return true
		}
	}
	r := st.Retention
	return discardsOldest(st) || r.Messages > 0 || r.Bytes > 0 || r.Any() && (st.MessageLimit > 0 || st.ByteLimit > 0)
}
