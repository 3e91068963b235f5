package repair

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/state/realmnode"
	"github.com/perdure/perdure/server/repairplan"
)

// formAgainTimeout bounds an attempt to form a cluster again, with the time for saving its state.
const formAgainTimeout = 10 * time.Minute

// formAgain carries out a [repairplan.Forming]. Its error says why the cluster cannot begin its next epoch yet.
func (rp *Repairer) formAgain(ctx context.Context, v *catalog.View, c *catalog.ClusterView, missing []uint64) error {
	ctx, cancel := context.WithTimeout(ctx, formAgainTimeout)
	defer cancel()
	f := &repairplan.Forming{Cluster: c, Level: v.Level, Missing: missing}
	for {
		var err error
		switch a := f.Next(); a.Kind {
		case repairplan.CheckView:
			err = rp.checkView(ctx, v)
			f.Newest = true
		case repairplan.EndReplicas:
			f.Members, err = rp.endReplicas(ctx, c, a.Seats)
		case repairplan.SetAside:
			err = rp.askForBehind(ctx, c, f.Members, a.Entry)
			f.SetAside = append(f.SetAside, a.Entry)
		case repairplan.AskFinal:
			f.Finals, err = rp.askForFinals(ctx, c)
		case repairplan.SaveState:
			var saved repairplan.State
			saved, err = rp.askForState(ctx, c, rescue{Seat: a.Seat, Held: a.Entry, Doubt: a.Doubt})
			f.Saved = append(f.Saved, repairplan.Found{Seat: a.Seat, State: saved})
		case repairplan.AskBeginning:
			f.Beginning, err = rp.askForBeginning(ctx, c, f.Members)
		case repairplan.CopyState:
			f.CopyError = rp.copyState(ctx, c, a.Seat, a.State, missing)
			f.Copied = true
		case repairplan.BeginEpoch:
			if f.CopyError != nil {
				rp.warnOfOneCopy(c, a.Seat, f.CopyError)
			}
			return rp.beginEpoch(ctx, c, a.Epoch)
		default:
			return errors.New(a.Why)
		}
		if err != nil {
			return err
		}
	}
}

// checkView returns why v may not be the newest view of the realm. The realm refuses this claim, and so changes nothing. Its answer
// names the newest revision.
func (rp *Repairer) checkView(ctx context.Context, v *catalog.View) error {
	r, err := rp.Realm.Submit(ctx, catalog.Claim{Cluster: catalog.RealmGroup, Server: rp.Process.ServerID(), Tag: 1}.Encode(), true)
	switch {
	case err != nil:
		return fmt.Errorf("the realm's leader does not answer: %w", err)
	case r.Revision != v.Revision:
		return fmt.Errorf("this server knows revision %v of the definition, and the newest is %v",
			usertext.Revision(v.Revision), usertext.Revision(r.Revision))
	}
	return nil
}

// askRescue sends a request to the server of its seat.
func (rp *Repairer) askRescue(ctx context.Context, c *catalog.ClusterView, m rescue) (repairplan.State, error) {
	m.Cluster, m.Epoch = c.ID, c.Epoch
	return rescueCall.Ask(ctx, rp.Peers, c.Service(m.Seat).ServerID, m)
}

// endReplicas has replicas end for good, and returns what the servers say after that.
func (rp *Repairer) endReplicas(ctx context.Context, c *catalog.ClusterView, seats []uint64) (repairplan.Members, error) {
	ctx, cancel := context.WithTimeout(ctx, realmnode.ReadmitTimeout)
	defer cancel()
	for _, seat := range seats {
		if _, err := rp.askRescue(ctx, c, rescue{Seat: seat, End: true}); err != nil {
			return nil, fmt.Errorf("service %s: %w", c.Service(seat).Name, err)
		}
	}
	return rp.Services.AskMembers(ctx, c), nil
}

// askForBehind has the servers set aside what their logs have behind a damaged entry, and after the entry kept.
func (rp *Repairer) askForBehind(ctx context.Context, c *catalog.ClusterView, members repairplan.Members, kept uint64) error {
	for _, svc := range c.All() {
		if _, there := members[svc.ReplicaID]; !there {
			continue
		}
		if _, err := rp.askRescue(ctx, c, rescue{Seat: svc.ReplicaID, End: true, Behind: true, Held: kept}); err != nil {
			return fmt.Errorf("the messages of a damaged log are not set aside yet: service %s: %w; "+
				"if that lasts, stop server %s, keep its data, and run force-quorum with --missing %[1]s", svc.Name, err, svc.ServerName)
		}
	}
	return nil
}

// askForState has the state of a service saved into the state directory of its server.
func (rp *Repairer) askForState(ctx context.Context, c *catalog.ClusterView, m rescue) (repairplan.State, error) {
	name := c.Service(m.Seat).Name
	saved, err := rp.askRescue(ctx, c, m)
	if err != nil {
		return saved, fmt.Errorf("the state of service %s is not saved yet: %w", name, err)
	}
	if saved.Damaged != "" {
		rp.Process.Logger.Warn("the data of a service is damaged", "cluster", c.Name, "service", name, "err", saved.Damaged)
	}
	return saved, nil
}

// askForFinals returns the saved states with which the voters of a cluster in memory have ended.
func (rp *Repairer) askForFinals(ctx context.Context, c *catalog.ClusterView) (finals []repairplan.State, _ error) {
	for _, svc := range c.Services {
		final, err := rp.askRescue(ctx, c, rescue{Seat: svc.ReplicaID, End: true, Final: true})
		if err != nil {
			return nil, fmt.Errorf("a server has not said whether it has a saved state: %w", err)
		}
		finals = append(finals, final)
	}
	return finals, nil
}

// askForBeginning looks for the state with which the present epoch of a cluster began.
func (rp *Repairer) askForBeginning(ctx context.Context, c *catalog.ClusterView, members repairplan.Members) (*repairplan.Found, error) {
	for _, svc := range c.Present() {
		if _, there := members[svc.ReplicaID]; !there {
			continue
		}
		saved, err := rp.askRescue(ctx, c, rescue{Seat: svc.ReplicaID, End: true, Beginning: true})
		if err != nil {
			return nil, fmt.Errorf("server %s has not offered the state with which epoch %d began: %w", svc.ServerName, c.Epoch, err)
		}
		if saved.File != "" {
			return &repairplan.Found{Seat: svc.ReplicaID, State: saved}, nil
		}
	}
	return new(repairplan.Found), nil
}

// beginEpoch proposes the next epoch of a cluster to the realm.
func (rp *Repairer) beginEpoch(ctx context.Context, c *catalog.ClusterView, next *catalog.FormAgain) error {
	logger := rp.Process.Logger.With("cluster", c.Name, "epoch", next.Epoch)
	switch result, err := rp.Realm.Submit(ctx, next.Encode(), true); {
	case err != nil:
		return fmt.Errorf("the realm's leader does not answer: %w", err)
	case result.Code != catalog.OK:
		logger.Error("cluster not formed again", "detail", result.Detail)
		return errors.New(result.Detail)
	}
	logger.Warn("cluster is formed again, because a majority of it had forgotten something", "state", next.StateHash)
	rp.Process.Events.Add(eventlog.Reformed, c.Name, "cluster %s begins epoch %d from the best state that is left", c.Name, next.Epoch)
	return nil
}
