package realm

import (
	"fmt"
	"slices"

	"github.com/perdure/perdure/message"
)

// CheckMatching compares the matchers of each store and cluster with their budget. It returns an error where the
// listed durables and the links exceed it, and next adds a matcher. Other excesses get a warning, because durables
// that exist keep working. So does all of a first definition, which may come from a backup; old is nil then.
//
// present has what the matchers of stores cost now, with those of dynamic durables. It may be nil.
func CheckMatching(old, next *Realm, present map[string]message.Cost) (errors, warnings []Problem) {
	refused, warned := newCollector(next.source), newCollector(next.source)
	had, wanted := matchersByStore(old), matchersByStore(next)
	judge := func(path, listed, likely string, grows bool) {
		switch {
		case listed != "" && grows && old != nil && len(old.Clusters) > 0:
			refused.errorf(path, "its matchers would cost too much: %s", listed)
		case listed != "":
			warned.warnf(path, "its matchers cost too much: %s", listed)
		case likely != "":
			warned.warnf(path, "with the durables that subscribers have created, its matchers cost too much: %s", likely)
		}
	}
	for i := range next.Clusters {
		var listedSum, likelySum message.Cost
		var grows bool
		for j, s := range next.Clusters[i].Stores {
			if listedSum.ClusterExcess() != "" {
				break // that bounds the work
			}
			added := without(wanted[s.Name], had[s.Name])
			listed := costOf(wanted[s.Name])
			likely := listed
			if now, known := present[s.Name]; known {
				likely = now.Plus(costOf(added))
			}
			judge(fmt.Sprintf("clusters[%d].stores[%d]", i, j), listed.Excess(), likely.Excess(), len(added) > 0)
			listedSum, likelySum, grows = listedSum.Plus(listed), likelySum.Plus(likely), grows || len(added) > 0
		}
		judge(fmt.Sprintf("clusters[%d]", i), listedSum.ClusterExcess(), likelySum.ClusterExcess(), grows)
	}
	return refused.sorted(), warned.sorted()
}

// matchersByStore returns the matchers of the listed durables of each store, and of the pairs whose source it is. r may be nil.
func matchersByStore(r *Realm) map[string][]string {
	matchers := map[string][]string{}
	add := func(store, matcher string) {
		if matcher != "" {
			matchers[store] = append(matchers[store], matcher)
		}
	}
	for i := 0; r != nil && i < len(r.Clusters); i++ {
		for _, s := range r.Clusters[i].Stores {
			for k := range s.Durables {
				add(s.Name, s.Durables[k].Matcher)
			}
		}
	}
	for p, l := range r.Pairs() {
		add(p.From, l.Matcher)
	}
	return matchers
}

// without returns the texts that are left when each of the others has cancelled one.
func without(texts, others []string) []string {
	count := map[string]int{}
	for _, text := range others {
		count[text]++
	}
	return slices.DeleteFunc(slices.Clone(texts), func(text string) bool {
		count[text]--
		return count[text] >= 0
	})
}

// costOf returns the cost of valid matchers in one store. It stops when they have passed the budget for memory.
func costOf(matchers []string) message.Cost {
	var x message.Index
	for i, text := range matchers {
		if m, err := message.ParseStoredMatcher(text); err == nil && x.Cost().Bytes <= message.MaxStoreMatcherBytes {
			x.Add(uint64(i), m)
		}
	}
	return x.Cost()
}
