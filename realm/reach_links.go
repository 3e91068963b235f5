package realm

import (
	"fmt"
	"slices"
)

// CheckLinkReach returns a warning for each link through which a user or role reads the messages of a source,
// although no grant permits that there. It leaves out a source without endpoints, which nobody can read.
func CheckLinkReach(r *Realm) []Problem {
	if r.Security == nil || len(r.Links) == 0 {
		return nil
	}
	k := reachCheck{collector: newCollector(r.source), realm: r, effort: reachEffort, warned: map[int]bool{}}
	endpoints := map[string][]string{} // by store
	for _, e := range r.Endpoints {
		endpoints[e.Store] = append(endpoints[e.Store], e.Name)
	}
	for _, h := range r.Security.holders() {
		reads := func(store string) bool {
			return k.spend(1+2*h.cost*len(endpoints[store])) && slices.ContainsFunc(endpoints[store], func(e string) bool {
				on := Object{Endpoint: e, Store: store}
				return r.Security.Allows(h.Subject, MaySubscribe, on) || r.Security.Allows(h.Subject, MayBrowse, on)
			})
		}
		for i := range r.Links {
			l := &r.Links[i]
			if k.warned[i] {
				continue
			}
			from := slices.IndexFunc(l.From, func(store string) bool { return len(endpoints[store]) > 0 && !reads(store) })
			if from >= 0 {
				if to := slices.IndexFunc(l.To, reads); to >= 0 {
					k.warned[i] = true
					k.warnf(fmt.Sprintf("links[%d]", i), "%s may read store %q and not store %q, but the link brings the messages of %[3]q there; "+
						"if that is not meant, give the link a matcher or another destination", h.what, l.To[to], l.From[from])
				}
			}
			if !k.spend(0) {
				k.warnf("links", "further links may bring messages to users who may not read their sources; compare the grants on both ends of each link")
				return k.sorted()
			}
		}
	}
	return k.sorted()
}
