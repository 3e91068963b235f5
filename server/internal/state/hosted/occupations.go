package hosted

import (
	"slices"
	"sync"
)

// Occupations says which clusters clients are saving or loading on this server.
type Occupations struct {
	mu   sync.Mutex
	what map[uint64][]string // by cluster
}

// Begin records that a cluster is being saved or loaded, until the caller calls end.
func (o *Occupations) Begin(cluster uint64, what string) (end func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.what == nil {
		o.what = map[uint64][]string{}
	}
	o.what[cluster] = append(o.what[cluster], what)
	return func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		i := slices.Index(o.what[cluster], what)
		if o.what[cluster] = slices.Delete(o.what[cluster], i, i+1); len(o.what[cluster]) == 0 {
			delete(o.what, cluster)
		}
	}
}

// Of returns "saved", "loaded" or "".
func (o *Occupations) Of(cluster uint64) string {
	o.mu.Lock()
	defer o.mu.Unlock()
	if list := o.what[cluster]; len(list) > 0 {
		return list[0]
	}
	return ""
}
