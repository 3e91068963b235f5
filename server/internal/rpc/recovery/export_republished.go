package recovery

import (
	"context"
	"maps"
	"slices"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// A publisher may send a message again after a promotion, without knowing its old id. It then crosses the links under a new origin.
// So the recovery of a destination looks for the aliases of the message in the old state of its first store, and asks that store.

// republishedRequest asks the leader of a store which messages its publishers have sent again, and so over a link.
type republishedRequest struct {
	Store string              `json:"store"`
	To    string              `json:"to"`
	Lost  []store.LostMessage `json:"lost"`
}

// republishedResponse names messages by their positions in the request.
type republishedResponse struct {
	Leads       bool  `json:"leads"`
	Linked      bool  `json:"linked"` // see store.Store.LinkedSinceFork
	Republished []int `json:"repeated"`
}

func (r *Recoverer) onRepublished(ctx context.Context, q republishedRequest) (a republishedResponse, err error) {
	a.Leads, err = r.onLeader(ctx, r.Realm.View(), q.Store, func(st store.Store) {
		a.Linked = st.LinkedSinceFork(q.To)
		for i, l := range q.Lost {
			if st.Repeated(l) {
				a.Republished = append(a.Republished, i)
			}
		}
	})
	return a, err
}

// withoutRepublished leaves out the messages that links bring again, because their publishers have repeated them. batches has the messages.
func (x *storeExport) withoutRepublished(ctx context.Context, lost []store.LostMessage, batches []statefile.Batch) ([]store.LostMessage, error) {
	republished := map[message.ID]bool{}
	for _, path := range pathsTo(x.view, x.name) {
		asked, ids, err := x.atFirstStore(ctx, path, lost, batches)
		if err != nil {
			return nil, err
		}
		positions, err := x.republishedOn(ctx, path, asked)
		if err != nil {
			return nil, err
		}
		for _, i := range positions {
			republished[ids[i]] = true
		}
	}
	return slices.DeleteFunc(lost, func(l store.LostMessage) bool { return republished[l.ID] }), nil
}

// atFirstStore describes the messages that have come by a path as their first store knew them, if they had an alias there.
// ids are those at the destination.
func (x *storeExport) atFirstStore(ctx context.Context, path linkPath, lost []store.LostMessage, batches []statefile.Batch,
) (found []store.LostMessage, ids []message.ID, err error) {
	for _, l := range lost {
		for l.ID >= batches[0].First+message.ID(batches[0].Count) {
			batches = batches[1:]
		}
		at := slices.IndexFunc(x.savedStores[path[0]], func(st savedStore) bool { return st.Epoch == l.Number.Epoch() })
		if at < 0 || !l.CameBy(path[:len(path)-1]) {
			continue
		}
		sent, err := x.publicationsIn(ctx, x.savedStores[path[0]][at].savedState)
		if err != nil {
			return nil, nil, err
		}
		b, err := message.OpenBatch(batches[0].Bytes)
		if err != nil {
			return nil, nil, err
		}
		if first := sent[path[0]].Describe(b, int(l.ID-batches[0].First), l.Number); first.Alias != 0 || first.KeyAlias != 0 {
			found, ids = append(found, first), append(ids, l.ID)
		}
	}
	return found, ids, nil
}

// publicationsIn reads once what a state remembers of its publishers.
func (x *export) publicationsIn(ctx context.Context, k *savedState) (_ map[string]*store.Publications, err error) {
	if x.publications[k] == nil {
		if x.publications[k], err = store.ReadPublications(x.Transfer.ReadState(ctx, k.serverID, k.File)); err != nil {
			return nil, x.fail(x.readError(ctx, &lostSource{savedState: k}, err))
		}
	}
	return x.publications[k], nil
}

// republishedOn returns the positions of the messages that the first store of a path has again. It returns none if one of the
// links may have missed them.
func (x *storeExport) republishedOn(ctx context.Context, path linkPath, lost []store.LostMessage) ([]int, error) {
	if len(lost) == 0 {
		return nil, nil
	}
	first, err := x.askRepublished(ctx, republishedRequest{path[0], path[1], lost})
	for a, hub := first, 1; err == nil && a.Linked && len(first.Republished) > 0; hub++ {
		if hub == len(path)-1 {
			return first.Republished, nil
		}
		a, err = x.askRepublished(ctx, republishedRequest{Store: path[hub], To: path[hub+1]})
	}
	return nil, err
}

func (x *storeExport) askRepublished(ctx context.Context, q republishedRequest) (republishedResponse, error) {
	c, _ := x.view.StoreNamed(q.Store)
	down := x.Peers.Down()
	servers := slices.DeleteFunc(slices.Clone(x.view.Servers), func(srv catalog.Server) bool {
		return down[srv.ID] || !slices.ContainsFunc(c.Services, func(svc catalog.ServiceView) bool { return svc.ServerID == srv.ID })
	})
	for a := range maps.Values(askAll(ctx, x.Recoverer, servers, republishedCall, q)) {
		if a.Leads {
			return a, nil
		}
	}
	return republishedResponse{}, x.fail(fault.Newf(perdurepb.Reason_REASON_NO_LEADER,
		"the export is incomplete, because no leader of cluster %s says which messages store %s sends to store %s again; see perdure status, and try again",
		c.Name, q.Store, x.name))
}
