package admin

import (
	"cmp"
	"context"
	"slices"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/server/service"
)

// workersAtOnce bounds the workers in the description of a durable.
const workersAtOnce = 1000

// workerInfos describes the workers of a durable. Those with the oldest messages come first, because they hold up the others.
func workerInfos(list []service.WorkerState) (out []*perdurepb.SubscriberInfo) {
	slices.SortFunc(list, func(a, b service.WorkerState) int {
		return cmp.Or(cmp.Compare(a.Oldest-1, b.Oldest-1), cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID)) // without messages, it wraps around
	})
	for _, w := range list[:min(len(list), workersAtOnce)] {
		out = append(out, &perdurepb.SubscriberInfo{
			Process: w.ID, Name: w.Name, Unacked: w.Held,
			State: w.State, User: w.User, Address: w.Address, LastCall: wallText(w.Called), Leases: w.Leases, OldestId: uint64(w.Oldest),
		})
	}
	return out
}

func wallText(ns int64) string {
	if ns == 0 {
		return ""
	}
	return time.Unix(0, ns).UTC().Format(time.RFC3339)
}

// worker is a worker of one durable.
type worker struct {
	service.WorkerState
	store, durable string
}

// workers returns the workers of the clusters that this server leads, the oldest first. It takes one turn of each group.
// It returns at most clientsAtOnce of each, and counts the others in more.
func (adm *Admin) workers(ctx context.Context) (all []worker, more uint64) {
	for _, h := range adm.Services.All() {
		var found []worker
		var omitted uint64
		if !h.Leads() || h.Group.Do(ctx, func(cluster.Now) { found, omitted = workersOf(h.Core) }) != nil {
			continue
		}
		all, more = append(all, found...), more+omitted
	}
	slices.SortFunc(all, func(a, b worker) int { return cmp.Or(cmp.Compare(a.Since, b.Since), cmp.Compare(a.durable, b.durable)) })
	return all, more
}

func workersOf(svc *service.Core) (found []worker, omitted uint64) {
	for _, id := range svc.Dispatched() {
		d, ok := svc.Durable(id)
		if !ok {
			continue
		}
		st, _ := svc.Store(d.Store())
		for _, w := range svc.Workers(id) {
			switch {
			case w.ID == 0: // leases without a worker
			case len(found) == clientsAtOnce:
				omitted++
			default:
				found = append(found, worker{w, st.Name(), d.Name()})
			}
		}
	}
	return found, omitted
}
