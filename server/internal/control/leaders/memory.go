package leaders

import (
	"context"
	"slices"
	"time"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/internal/base/memory"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/store"
)

// surveyTime is how long the guard of memory waits for the estimates of a group.
const surveyTime = 100 * time.Millisecond

// watchMemory runs the guard of memory until ctx ends. watchSpace tells the other servers what the guard demands.
func (mv *Mover) watchMemory(ctx context.Context) {
	var last estimates
	mv.Process.Memory.Run(ctx, memory.Server{
		Name: mv.Process.Name, Events: mv.Process.Events, Changed: mv.memoryChanged.Send,
		Survey: func(ctx context.Context) []memory.Store { return last.renew(ctx, mv.Services.All()) },
	})
}

// estimates has the stores of each service, as the last survey found them. No survey follows the end of a shortage.
// So the key is the number of the copy: a pointer would keep the whole state of a service that has ended since.
type estimates map[uint64][]memory.Store

// renew surveys the services, and returns all their stores.
func (e *estimates) renew(ctx context.Context, services []*hosted.Member) (all []memory.Store) {
	found := peers.Gather(slices.Values(services), func(h *hosted.Member) ([]memory.Store, error) {
		return survey(ctx, h, (*e)[h.Copy]), nil
	})
	*e = estimates{}
	for h, stores := range found {
		(*e)[h.Copy] = stores
		all = append(all, stores...)
	}
	return all
}

// survey estimates the stores of a service. It returns their last estimates if the group is busy.
// Its turn also lets a quiet replica free its log.
func survey(ctx context.Context, h *hosted.Member, last []memory.Store) []memory.Store {
	if !h.Running() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, surveyTime)
	defer cancel()
	var stores []memory.Store
	err := h.Group.Do(ctx, func(cluster.Now) {
		for st := range h.Core.Stores {
			stores = append(stores, estimate(h, st))
		}
	})
	if err != nil {
		return last
	}
	return stores
}

// estimate runs in a turn of the service's group.
func estimate(h *hosted.Member, st store.Store) memory.Store {
	s := memory.Store{ID: st.ID(), Name: st.Name(), Bytes: st.Footprint(), Keys: uint64(st.PublishKeys() + st.AutomaticKeys())}
	s.Automatic = uint64(st.AutomaticKeys())
	if h.Durability == realm.Memory {
		_, content := st.Size()
		s.Bytes += content
	}
	h.Core.Durables(st.ID(), func(d store.Durable) bool {
		if n := d.Pending().Len(); n > s.Pending && !d.Internal() {
			s.Durable, s.Pending = d.Name(), n
		}
		return true
	})
	return s
}
