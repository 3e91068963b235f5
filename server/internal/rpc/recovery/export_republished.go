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

// repeatedQuestion asks the leader of a store which messages its publishers have sent again, and so over a link.
type repeatedQuestion struct {
	Store string              `json:"store"`
	To    string              `json:"to"`
	Lost  []store.LostMessage `json:"lost"`
}

// repeatedAnswer has positions in the question.
type repeatedAnswer struct {
	Leads    bool  `json:"leads"`
	Linked   bool  `json:"linked"` // see store.Store.LinkedSinceFork
	Repeated []int `json:"repeated"`
}

func (s *Recoverer) onSiteRepeated(ctx context.Context, q repeatedQuestion) (a repeatedAnswer, err error) {
	a.Leads, err = s.onLeader(ctx, s.Realm.View(), q.Store, func(st store.Store) {
		a.Linked = st.LinkedSinceFork(q.To)
		for i, l := range q.Lost {
			if st.Repeated(l) {
				a.Repeated = append(a.Repeated, i)
			}
		}
	})
	return a, err
}

// withoutRepeats leaves out the messages that links bring again, because their publishers have repeated them. batches has the messages.
func (x *selection) withoutRepeats(ctx context.Context, lost []store.LostMessage, batches []statefile.Batch) ([]store.LostMessage, error) {
	if !x.recoverable() {
		return lost, nil
	}
	repeated := map[message.ID]bool{}
	for _, r := range trailsTo(x.view, x.name) {
		asked, ids, err := x.atFirstStore(ctx, r, lost, batches)
		if err != nil {
			return nil, err
		}
		positions, err := x.repeatedOn(ctx, r, asked)
		if err != nil {
			return nil, err
		}
		for _, i := range positions {
			repeated[ids[i]] = true
		}
	}
	return slices.DeleteFunc(lost, func(l store.LostMessage) bool { return repeated[l.ID] }), nil
}

// atFirstStore describes the messages that have come by a trail as their first store knew them, if they had an alias there.
// ids are those at the destination.
func (x *selection) atFirstStore(ctx context.Context, r trail, lost []store.LostMessage, batches []statefile.Batch,
) (found []store.LostMessage, ids []message.ID, err error) {
	for _, l := range lost {
		for l.ID >= batches[0].First+message.ID(batches[0].Count) {
			batches = batches[1:]
		}
		at := slices.IndexFunc(x.firsts[r[0]], func(st storeIn) bool { return st.Epoch == l.Number.Epoch() })
		if at < 0 || !l.CameBy(r[:len(r)-1]) {
			continue
		}
		sent, err := x.sentIn(ctx, x.firsts[r[0]][at].keptState)
		if err != nil {
			return nil, nil, err
		}
		b, err := message.OpenBatch(batches[0].Bytes)
		if err != nil {
			return nil, nil, err
		}
		if first := sent[r[0]].Describe(b, int(l.ID-batches[0].First), l.Number); first.Alias != 0 || first.KeyAlias != 0 {
			found, ids = append(found, first), append(ids, l.ID)
		}
	}
	return found, ids, nil
}

// sentIn reads once what a state remembers of its publishers.
func (x *lostExport) sentIn(ctx context.Context, k *keptState) (_ map[string]*store.Publications, err error) {
	if x.sent[k] == nil {
		if x.sent[k], err = store.ReadPublications(x.Transfer.ReadState(ctx, k.id, k.File)); err != nil {
			return nil, x.fail(x.unread(ctx, &lostSource{keptState: k}, err))
		}
	}
	return x.sent[k], nil
}

// repeatedOn returns the positions of the messages that the first store of a trail has again. It returns none if one of the
// links may have missed them.
func (x *selection) repeatedOn(ctx context.Context, r trail, lost []store.LostMessage) ([]int, error) {
	if len(lost) == 0 {
		return nil, nil
	}
	first, err := x.askRepeated(ctx, repeatedQuestion{r[0], r[1], lost})
	for a, hub := first, 1; err == nil && a.Linked && len(first.Repeated) > 0; hub++ {
		if hub == len(r)-1 {
			return first.Repeated, nil
		}
		a, err = x.askRepeated(ctx, repeatedQuestion{Store: r[hub], To: r[hub+1]})
	}
	return nil, err
}

func (x *selection) askRepeated(ctx context.Context, q repeatedQuestion) (repeatedAnswer, error) {
	c, _ := x.view.StoreNamed(q.Store)
	down := x.Peers.Down()
	servers := slices.DeleteFunc(slices.Clone(x.view.Servers), func(srv catalog.Server) bool {
		return down[srv.ID] || !slices.ContainsFunc(c.Services, func(svc catalog.ServiceView) bool { return svc.ServerID == srv.ID })
	})
	for a := range maps.Values(askAll(ctx, x.Recoverer, servers, siteRepeatedCall, q)) {
		if a.Leads {
			return a, nil
		}
	}
	return repeatedAnswer{}, x.fail(fault.Newf(perdurepb.Reason_REASON_NO_LEADER,
		"the export is incomplete, because no leader of cluster %s says which messages store %s sends to store %s again; see perdure status, and try again",
		c.Name, q.Store, x.name))
}
