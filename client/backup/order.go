package backup

import (
	"slices"

	"github.com/perdure/perdure/realm"
)

// order says when each cluster is copied, so that no message of a link is missing after a restoration.
//
// A source forgets what its destination has confirmed. So it is copied first, or the link is paused between the two
// copies. A destination may be ahead of its source: it recognizes the messages that a relay sends again.
type order struct {
	clusters []int      // positions in the definition
	pauses   [][]string // for each of them: the links that must be paused during its copy
}

// newOrder returns the order for a definition that is split into parts.
func newOrder(r *realm.Realm) order {
	home := map[string]int{}
	for i := range r.Clusters {
		for j := range r.Clusters[i].Stores {
			home[r.Clusters[i].Stores[j].Name] = i
		}
	}
	sources := make([][]int, len(r.Clusters))
	for p := range r.Pairs() {
		sources[home[p.To]] = append(sources[home[p.To]], home[p.From])
	}
	o := order{pauses: make([][]string, len(r.Clusters))}
	seen, step := make([]bool, len(r.Clusters)), make([]int, len(r.Clusters))
	var visit func(int)
	visit = func(cluster int) {
		if seen[cluster] {
			return
		}
		seen[cluster] = true
		for _, source := range sources[cluster] {
			visit(source)
		}
		step[cluster], o.clusters = len(o.clusters), append(o.clusters, cluster)
	}
	for i := range r.Clusters {
		visit(i)
	}
	for i := range r.Links {
		l := &r.Links[i]
		var ends []int
		for p := range l.Pairs() {
			if from, to := step[home[p.From]], step[home[p.To]]; to < from {
				ends = append(ends, from, to)
			}
		}
		if len(ends) == 0 {
			continue
		}
		for at, last := slices.Min(ends), slices.Max(ends); at <= last; at++ {
			o.pauses[at] = append(o.pauses[at], l.Name)
		}
	}
	return o
}
