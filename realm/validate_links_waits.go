package realm

import "fmt"

// mutualWaits warns if the backlogs of links can fill a circle of stores. Each store then waits for room in the next
// one, and no subscriber can make any.
func (c checker) mutualWaits(r *Realm, stores map[string]*indexedStore) {
	waitsFor, waitedBy := map[string]int{}, map[string][]string{}
	for p, l := range r.Pairs() {
		if l.canFill(stores[p.From].Store) {
			waitsFor[p.From]++
			waitedBy[p.To] = append(waitedBy[p.To], p.From)
		}
	}
	var drains []string
	for name := range stores {
		if waitsFor[name] == 0 {
			drains = append(drains, name)
		}
	}
	for i := 0; i < len(drains); i++ {
		for _, from := range waitedBy[drains[i]] {
			waitsFor[from]--
			if waitsFor[from] == 0 {
				drains = append(drains, from)
			}
		}
	}
	for p, l := range r.Pairs() {
		if waitsFor[p.To] > 0 && l.canFill(stores[p.From].Store) {
			c.warnf(fmt.Sprintf("links[%d]", indexOf(r.Links, l.Name)), "can fill store %q, and so can the links of its destination %q, so after a long outage "+
				"full stores may wait for each other; give these links limits below those of their sources", p.From, p.To)
			return
		}
	}
}

// canFill reports whether the backlog of a link can take all the room of its source, and keep it.
func (l *Link) canFill(source *Store) bool {
	reaches := func(own, store int64) bool { return store > 0 && (own == 0 || own >= store) }
	return l.MessageTTL == 0 && (reaches(l.MessageLimit, source.MessageLimit) || reaches(l.ByteLimit, source.ByteLimit))
}
