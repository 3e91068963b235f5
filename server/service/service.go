package service

import (
	"cmp"
	"slices"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/durable/dispatch"
	"github.com/perdure/perdure/store"
)

// Core is one persistence service. See the package comment. Only turns of its group
// may use it. Turns run one at a time, though not always on the same goroutine.
//
// Its own fields last as long as the replica. A field that only a leader needs belongs in [termState].
type Core struct {
	*store.Machine
	Hooks
	termState

	term              uint64   // in which the service leads, or has led last
	reportedSuspended bool     // the last argument of OnSuspend
	reportedReadOnly  uint64   // the last entry that OnReadOnly got
	watchers          watchers // followers have them too

	// A subscriber may still be attaching when a term ends. Its stream removes these entries with Unclaim.
	claims   map[claim]*Subscription
	refusing map[claim]struct{} // joining subscribers that refuse the messages of their own client

	next []dispatch.Delivery // scratch
}

// New returns a service with an empty machine.
func New() *Core {
	return &Core{
		Machine:   store.New(),
		Hooks:     defaultHooks,
		termState: newTermState(),
		watchers:  watchers{},
		claims:    map[claim]*Subscription{},
		refusing:  map[claim]struct{}{},
	}
}

func sorted[K cmp.Ordered, V any](m map[K]V) []K {
	ids := make([]K, 0, len(m))
	for id := range m {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return ids
}

// Live implements [cluster.Machine].
func (s *Core) Live(r cluster.Range, yield func(index uint64)) { s.Machine.Live(r.Lo, r.Hi, yield) }

var (
	_ cluster.Machine[store.Result] = (*Core)(nil)
	_ cluster.Leading               = (*Core)(nil)
)
