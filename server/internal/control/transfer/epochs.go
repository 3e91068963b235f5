package transfer

import (
	"context"
	"errors"
	"math"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// EpochsOf returns how far the floor of a store is above the base of its cluster.
func EpochsOf(c *catalog.ClusterView, st *catalog.StoreView) int {
	return (int(c.Epoch) + int(st.Epochs)) * store.EpochGap
}

// reserveTokens makes sure that the realm's floor of tokens is not below that of a state from another realm.
// Otherwise tokens would fall if the cluster lost the load, or if its other site were promoted.
func (tr *Transfer) reserveTokens(ctx context.Context, t *route.Target, file *statefile.Manifest) error {
	if tr.Realm.View().ReachesToken(file.LastToken) {
		return nil
	}
	switch r, err := tr.Realm.Submit(ctx, catalog.RaiseTokens{Token: file.LastToken}.Encode(), true); {
	case err != nil:
		return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "the realm has not recorded the tokens of the state for cluster %s: %v; try again", t.Cluster.Name, err)
	case r.Code != catalog.OK:
		return fault.Newf(perdurepb.Reason_REASON_LOAD_REFUSED, "cluster %s cannot load the state: %s", t.Cluster.Name, r.Detail)
	}
	return nil
}

// reserveEpochs makes sure that the next floors of a cluster are above the epochs to which a load takes its
// stores, and above its tokens. targets are in the order of the file's stores, and floor is that of the LoadCommit.
func (tr *Transfer) reserveEpochs(ctx context.Context, t *route.Target, file *statefile.Manifest, targets []*statepb.LoadTarget, floor uint32) error {
	if err := tr.reserveTokens(ctx, t, file); err != nil {
		return err
	}
	c, base := t.Cluster, 0
	if err := t.Do(ctx, func(svc *service.Core) {
		for i, to := range targets {
			st, ok := svc.Store(to.GetStore())
			if defined := c.Store(to.GetStore()); ok && defined != nil {
				epoch := max(st.EpochAfterLoad(file.Stores[i].Epoch), int(floor))
				base = max(base, epoch-EpochsOf(c, defined))
			}
		}
	}); err != nil || base < int(c.EpochBase)+store.EpochGap {
		return err
	}
	r, err := tr.Realm.Submit(ctx, catalog.ReserveEpochs{Cluster: c.ID, Epoch: c.Epoch, Base: uint16(min(base, math.MaxUint16))}.Encode(), true)
	if err == nil && r.Code != catalog.OK {
		err = errors.New(r.Detail)
	}
	if err != nil {
		return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "the realm has not recorded the epochs of the state for cluster %s: %v; try again", c.Name, err)
	}
	return nil
}
