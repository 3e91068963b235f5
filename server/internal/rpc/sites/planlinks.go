package sites

import (
	"slices"

	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
)

// warnOfResends names the destinations in which messages that a link sends again can push out newer ones.
// It knows only the limits of the definition.
func (p *plan) warnOfResends(c *catalog.ClusterView) {
	for i := range c.Stores {
		if st := &c.Stores[i]; len(st.Incoming) > 0 && discardsOldest(st) {
			p.warn("links send the lost messages of store %s again, and its durables discard at their limits; "+
				"these old messages can push out newer ones, so let the links catch up before you start other publishers", st.Name)
		}
	}
}

func discardsOldest(st *catalog.StoreView) bool {
	discards := func(r realm.Rules) bool {
		return (r.MessageLimit > 0 || r.ByteLimit > 0) && !r.DiscardRefuse && !r.DiscardNewest
	}
	return slices.ContainsFunc(st.Durables, func(d catalog.DurableView) bool { return discards(d.Rules) }) ||
		slices.ContainsFunc(st.Templates, func(t realm.Template) bool { return discards(t.Rules) })
}
