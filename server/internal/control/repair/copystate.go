package repair

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/perdure/perdure/server/internal/base/submit"
	"github.com/perdure/perdure/server/repairplan"

	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/states"
)

// The state with which an epoch begins is first saved on one server. If that server were
// lost before the cluster has loaded the state, the cluster would wait for ever. So another
// server copies the file before the epoch begins. So does one of the standby site, which may be
// promoted meanwhile.

// stateCopy asks a server to copy a state file from the server that asks, or from another.
type stateCopy struct {
	Cluster   uint64 `json:"cluster,string"`
	Epoch     uint16 `json:"epoch"` // that ends
	Server    uint64 `json:"server,string"`
	File      string `json:"file"`
	StateHash string `json:"state_hash"`
}

// copyState has another server of the cluster copy the state that the service in a seat has saved. It tries the servers one after
// the other, and leaves enough of the time of ctx to change the realm.
func (rp *Repairer) copyState(ctx context.Context, c *catalog.ClusterView, seat uint64, saved repairplan.State, missing []uint64) error {
	end, _ := ctx.Deadline() // formAgainTimeout
	ctx, cancel := context.WithDeadline(ctx, end.Add(-2*submit.Timeout))
	defer cancel()
	from := c.Service(seat)
	err := rp.copyStateTo(ctx, c, c.Services, from.ServerID, saved, missing)
	if c.HasSites() && !from.Standby {
		if err := rp.copyStateTo(ctx, c, c.Standbys(), from.ServerID, saved, missing); err != nil {
			rp.Process.Logger.Warn("the standby site lacks the state with which the epoch begins, until the cluster has loaded it",
				"cluster", c.Name, "err", err)
		}
	}
	return err
}

// warnOfOneCopy says that no other server has copied the state of the service in a seat.
func (rp *Repairer) warnOfOneCopy(c *catalog.ClusterView, seat uint64, err error) {
	rp.Process.Logger.Warn("only one server has the state with which the epoch begins; do not lose that server until the cluster runs",
		"cluster", c.Name, "server", c.Service(seat).ServerName, "err", err)
}

// copyStateTo has the server of one of some services copy a state from another server.
func (rp *Repairer) copyStateTo(ctx context.Context, c *catalog.ClusterView, services []catalog.ServiceView, from uint64, saved repairplan.State,
	missing []uint64) error {
	errs := []error{errors.New("no other server of the cluster could copy it")}
	for _, svc := range services {
		if svc.ServerID == from || slices.Contains(missing, svc.ReplicaID) {
			continue
		}
		_, err := copyStateCall.Ask(ctx, rp.Peers, svc.ServerID, stateCopy{c.ID, c.Epoch, from, saved.File, saved.StateHash})
		if err == nil {
			return nil
		}
		errs = append(errs, fmt.Errorf("server %s: %w", svc.ServerName, err))
	}
	if len(services) == 1 && services[0].ServerID == from {
		return nil // there is no other server, also otherwise
	}
	return errors.Join(errs...)
}

// onCopyState answers a server that has a cluster formed again.
func (rp *Repairer) onCopyState(ctx context.Context, m stateCopy) error {
	c := rp.Realm.View().ClusterByID(m.Cluster)
	at := -1
	if c != nil && c.Epoch == m.Epoch {
		at = slices.IndexFunc(c.Present(), func(svc catalog.ServiceView) bool { return svc.ServerID == rp.Process.ServerID() })
	}
	if at < 0 {
		return fmt.Errorf("server %s has no service of cluster %d in epoch %d", rp.Process.Name, m.Cluster, m.Epoch)
	}
	name := states.BeginningOf(c.Epoch+1).File(c.Name, c.Present()[at].Name)
	err := rp.Transfer.FetchState(ctx, m.Server, m.File, m.StateHash, name)
	if err == nil {
		rp.Process.Logger.Info("the state with which the next epoch begins is here too", "cluster", c.Name, "file", name)
	}
	return err
}
