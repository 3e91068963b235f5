package reconcile

import (
	"sync"

	"github.com/perdure/perdure/server/internal/state/hosted"
)

// Halt stops the replicas of all clusters with sites, and returns when none runs. It does not wait for the pass,
// which may take seconds. realmnode.Node.Held says when they may start again.
func (r *Reconciler) Halt() {
	r.stopSites()
	r.starting.Lock()
	defer r.starting.Unlock()
	r.stopSites() // those that were starting
	r.WakeReconciler.Send()
}

func (r *Reconciler) stopSites() {
	var wg sync.WaitGroup
	v := r.Realm.View()
	for _, h := range r.Services.All() {
		if c := v.ClusterByID(h.Cluster); h.Group != nil && (h.Known.HasSites() || c != nil && c.HasSites()) {
			wg.Go(func() { _ = h.Group.Close() }) // the next pass sees the error
		}
	}
	wg.Wait()
}

// stopped reports whether the replica of a service has run, and has stopped.
func stopped(h *hosted.Member) bool {
	if h.Group == nil {
		return false
	}
	select {
	case <-h.Group.Done():
		return true
	default:
		return false
	}
}
