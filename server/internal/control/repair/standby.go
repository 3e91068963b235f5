package repair

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/promotion"
	"github.com/perdure/perdure/cluster/raftlog"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/states"
)

// One cluster is promoted while the realm lives: it is formed again in the site to which it switches. The voters of the
// other site cannot be asked to end. So the standbys end, and get no new replicas until the switch is over. With
// standby: sync, those voters then never pass their gate again. Package sites has the steps.

// EndStandby ends the replica of a service in the site to which its cluster switches. The view with that switch is on disk.
func (rp *Repairer) EndStandby(ctx context.Context, c *catalog.ClusterView, seat uint64) error {
	_, err := rp.retireReplica(ctx, c, seat)
	return err
}

// nameOfAbsent returns the name for the state of a copy that was missing when its cluster was formed again. The lossless
// promotion of a cluster has lost nothing of it, unless its log shows a release.
func (rp *Repairer) nameOfAbsent(c *catalog.ClusterView, copyID uint64, log *raftlog.Log) states.Name {
	if log.Astray() {
		return states.Name{Kind: states.Astray, Number: uint64(c.Epoch)}
	}
	d, err := cluster.Describe(log, 0)
	held := err == nil && !(cluster.Gate{Sets: d.Newest.Gate}).Open()
	return states.Name{Kind: states.Absent, Number: uint64(c.Epoch), Recovered: held && slices.Contains(c.LosslessSeats, rp.seatOf(copyID))}
}

// FormInSite forms a switching cluster again by a plan. Its standbys have ended, except for the missing ones.
func (rp *Repairer) FormInSite(ctx context.Context, c *catalog.ClusterView, plan promotion.Plan, missing []uint64) error {
	ctx, cancel := context.WithTimeout(ctx, formAgainTimeout)
	defer cancel()
	next := catalog.FormAgain{Cluster: c.ID, Epoch: c.Epoch + 1, Missing: missing, Replicas: c.Replicas(), StateHash: plan.File.Hash}
	next.Lossless = plan.Lossless && rp.Realm.View().Level >= catalog.LevelLossless
	if from := c.Service(plan.Source); from != nil {
		saved, err := rp.askForState(ctx, c, rescue{Seat: plan.Source, Doubt: true, Cut: true, Held: plan.Last})
		if err != nil {
			return err
		}
		if saved.Damaged != "" {
			return fmt.Errorf("the state of service %s is not saved: %s", from.Name, saved.Damaged)
		}
		next.StateHash, next.Suspended = saved.StateHash, saved.Suspended
		if saved.File != "" {
			if err := rp.copyStateTo(ctx, c, c.Services, from.ServerID, saved, missing); err != nil {
				rp.warnOfOneCopy(c, plan.Source, err)
			}
		}
	}
	if err := rp.Realm.Confirm(ctx); err != nil {
		return err
	}
	if now := rp.Realm.View().ClusterByID(c.ID); now == nil || now.Resizing != c.Resizing || now.Releases != c.Releases {
		return errors.New("another command has changed the cluster meanwhile")
	}
	result, err := rp.Realm.Submit(ctx, next.Encode(), true)
	if err == nil && result.Code != catalog.OK {
		err = errors.New(result.Detail)
	}
	return err
}
