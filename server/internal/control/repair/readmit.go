package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/perdure/perdure/server/repairplan"

	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/internal/state/realmnode"
)

// This file carries out [repairplan.Return]. The server of the lost replica asks the leader of the cluster for a new replica id,
// records it, makes an empty copy under that id, and starts the replica.

// readmitAll asks for new replicas in place of those that may have forgotten something. If
// no leader can admit them, it has the cluster formed again. This runs in the background,
// because a cluster without a leader does not answer.
//
// Only a pass of the reconciler makes a seat busy, and passes leave a lost service alone while
// its seat is busy. So a pass never sees a seat whose copies are half replaced.
func (rp *Repairer) readmitAll(ctx context.Context, v *catalog.View, list []*hosted.Member) {
	for _, h := range list {
		c := v.ClusterByID(h.Cluster)
		if !h.Lost() && !unheard(h) || !rp.Readmitting.Begin([2]uint64{h.Cluster, h.Seat}) {
			continue
		}
		if rp.Seats.Replica(h.Cluster, h.Seat) != h.Replica { // it got a new replica since the list was made
			rp.Readmitting.End([2]uint64{h.Cluster, h.Seat})
			continue
		}
		rp.Process.Go(func() {
			again := rp.runReturn(ctx, v, c, h)
			rp.Readmitting.End([2]uint64{h.Cluster, h.Seat})
			if again {
				rp.WakeReconciler.Send()
			}
		})
	}
}

// runReturn repairs one service. It reports whether the next pass is due.
func (rp *Repairer) runReturn(ctx context.Context, v *catalog.View, c *catalog.ClusterView, h *hosted.Member) (again bool) {
	logger := rp.Process.Logger.With("cluster", c.Name, "service", h.Name)
	log, err := rp.Engines.Log(h.Durability, h.Copy)
	hasLog := err == nil
	r := &repairplan.Return{Cluster: c, Seat: h.Seat, Lost: h.Lost(), Ended: hasLog && log.Ended(), Broken: rp.Engines.Broken(h.Durability)}
	for {
		r.Switching = nil
		if newest := rp.Realm.View().ClusterByID(c.ID); newest != nil && newest.Switching {
			r.Switching = newest
		}
		r.GaveUp, r.Stranded = hasLog && log.GaveUp(), h.Stranded()
		switch a := r.Next(); a.Kind {
		case repairplan.Supersede:
			if err := log.Supersede(); err != nil {
				return rp.await(ctx, r, h, hosted.Need{Text: err.Error()})
			}
			r.Ended = false
		case repairplan.AskForReplica:
			replica, err := rp.readmit(ctx, c, h)
			if err == nil {
				logger.Info("service returns with a new replica", "replica", replica)
				return true
			}
			logger.Debug("no new replica yet", "err", err)
			r.Refused = true
		case repairplan.AskMembers:
			r.Rounds = append(r.Rounds, rp.Services.AskMembers(ctx, c))
		case repairplan.AskRetired:
			r.Retired = new(rp.isRetired(ctx, c, h.Replica))
		case repairplan.EndReplica:
			_, err := rp.retireReplica(ctx, c, h.Seat)
			if err == nil {
				logger.Warn("a new replica ends, and its service asks for another one", "replica", h.Replica, "why", a.Why)
			}
			return err == nil
		case repairplan.FormAgain:
			need := hosted.Need{Text: repairplan.OthersForm}
			if err := rp.formAgain(ctx, v, c, nil); err != nil {
				need.Text = "waits: the cluster cannot be formed again yet: " + err.Error()
			}
			return rp.await(ctx, r, h, need)
		case repairplan.Wait:
			return rp.await(ctx, r, h, hosted.Need{Text: a.Why, Operator: a.Operator})
		default:
			return false
		}
	}
}

// await records what a lost service needs. It reports whether the next pass is due.
func (rp *Repairer) await(ctx context.Context, r *repairplan.Return, h *hosted.Member, need hosted.Need) (again bool) {
	h.Needs.Store(&need)
	joinsOrLeaves := errors.Is(h.Err, ErrLate) || !r.Cluster.Stays(h.Seat)
	if !r.Refused || !joinsOrLeaves {
		return false
	}
	process.Pause(ctx, hosted.PassEvery) // it may wait for long, while others get their copies
	return true
}

// readmit gets a new replica for a lost service, and returns its id.
func (rp *Repairer) readmit(ctx context.Context, c *catalog.ClusterView, h *hosted.Member) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, realmnode.ReadmitTimeout)
	defer cancel()
	got, err := rp.askForReplica(ctx, c, h.Seat)
	if err != nil {
		return 0, err
	}
	return got.Replica, rp.newReplica(h, c, got)
}

// retirement asks whether a group has replaced a replica.
type retirement struct {
	Cluster uint64 `json:"cluster,string"`
	Replica uint64 `json:"replica,string"`
}

// isRetired reports whether some server of a cluster knows that the group has replaced a replica.
func (rp *Repairer) isRetired(ctx context.Context, c *catalog.ClusterView, replica uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, peers.AskTimeout)
	defer cancel()
	answers := peers.Gather(maps.Keys(c.ReplicaServers()), func(server uint64) (bool, error) {
		return retiredCall.Ask(ctx, rp.Peers, server, retirement{c.ID, replica})
	})
	return slices.Contains(slices.Collect(maps.Values(answers)), true)
}

// onRetired answers a server whose replica hears no leader.
func (rp *Repairer) onRetired(ctx context.Context, m retirement) (bool, error) {
	return slices.ContainsFunc(rp.Services.Of(m.Cluster), func(h *hosted.Member) bool { return h.Running() && h.Group.Retired(ctx, m.Replica) }), nil
}

// confirmRejoin finds out whether the others count on the replicas that have taken over a seat here.
func (rp *Repairer) confirmRejoin(ctx context.Context, v *catalog.View, list []*hosted.Member) {
	for _, h := range list {
		if h.Replica == h.Seat || h.Settled.Load() || !h.Running() || !slices.Contains(h.Group.Voters(), h.Replica) {
			continue
		}
		c := v.ClusterByID(h.Cluster)
		settled := repairplan.CountOn(c, rp.Services.AskMembers(ctx, c), h.Replica)
		if h.Settled.Store(settled); !settled {
			time.AfterFunc(realmnode.SettleEvery, rp.WakeReconciler.Send)
		} else {
			rp.noteRejoined(h, c.Name)
		}
	}
}

// newReplica makes the copy of a replica that takes over the seat of a service.
func (rp *Repairer) newReplica(h *hosted.Member, c *catalog.ClusterView, got realmnode.Readmitted) error {
	if err := rp.Engines.Free(h.Durability, datadir.CopyID(c.ID, got.Replica)); err != nil {
		return err
	}
	if err := rp.Seats.Take(c.ID, h.Seat, got.Replica); err != nil {
		return err
	}
	if err := rp.Engines.Create(h.Durability, datadir.NewCopy{ID: datadir.CopyID(c.ID, got.Replica), Replica: got.Replica, Voters: got.Founders}); err != nil {
		return err
	}
	if rp.forsaken(c, h.Durability, h.Copy) {
		return nil // retireCopies sets it aside
	}
	if err := rp.removeCopy(leftover{durability: h.Durability, copy: h.Copy, successor: h}); err != nil {
		rp.Process.Logger.Warn("the copy of a replaced replica was not removed", "cluster", c.Name, "service", h.Name, "err", err)
	}
	return nil
}

// askForReplica asks the servers of a cluster, one of which leads it, for a new replica.
func (rp *Repairer) askForReplica(ctx context.Context, c *catalog.ClusterView, seat uint64) (realmnode.Readmitted, error) {
	var errs []error
	for _, svc := range c.All() { // this server may have another service of the cluster
		got, err := realmnode.ReadmitCall.Ask(ctx, rp.Peers, svc.ServerID, realmnode.Readmission{Cluster: c.ID, Seat: seat})
		if err == nil && got.Replica != 0 {
			return got, nil
		}
		errs = append(errs, err)
	}
	return realmnode.Readmitted{}, errors.Join(errs...)
}

// onReadmit answers a server that asks for a new replica.
func (rp *Repairer) onReadmit(ctx context.Context, m realmnode.Readmission) (realmnode.Readmitted, error) {
	server := peers.Asker(ctx)
	if m.Cluster == catalog.RealmGroup {
		return rp.Realm.Readmit(ctx, server)
	}
	v := rp.Realm.View()
	if v == nil || v.ClusterByID(m.Cluster) == nil {
		return realmnode.Readmitted{}, fmt.Errorf("server %s does not know cluster %d", rp.Process.Name, m.Cluster)
	}
	c := v.ClusterByID(m.Cluster)
	service := c.Service(m.Seat)
	if service == nil || service.ServerID != server {
		return realmnode.Readmitted{}, fmt.Errorf("cluster %s has no service with replica %d on server %d", c.Name, m.Seat, server)
	}
	h, err := rp.admitter(ctx, c, m.Seat)
	if err != nil {
		return realmnode.Readmitted{}, err
	}
	// A gate that holds excuses a lost standby only while all other silent ones ask too. So their requests must not wait for each other.
	if service.Late && c.Resizing != 0 && !h.Held() {
		if !rp.admitting.Begin(c.ID) {
			return realmnode.Readmitted{}, fmt.Errorf("cluster %s is admitting another service", c.Name)
		}
		defer rp.admitting.End(c.ID)
		st, err := h.Group.Status(ctx)
		if err == nil {
			err = repairplan.CopiesFirst(c, &st, rp.Peers.Down(), m.Seat)
		}
		if err != nil {
			return realmnode.Readmitted{}, err
		}
	}
	h.Group.Place(hosted.Members(c))
	var id uint64
	if service.Reader {
		id, err = h.Group.AdmitReader(ctx, m.Seat, cmp.Or(c.Resizing, v.Revision))
	} else {
		id, err = h.Group.Readmit(ctx, m.Seat)
	}
	if err != nil {
		return realmnode.Readmitted{}, err
	}
	log, err := rp.Engines.Log(h.Durability, h.Copy)
	if err != nil {
		return realmnode.Readmitted{}, err
	}
	rp.Process.Logger.Info("new replica admitted", "cluster", c.Name, "service", service.Name, "replica", id)
	return realmnode.Readmitted{Replica: id, Founders: log.Copy().Voters}, nil
}

// admitter returns the service on this server that can give a seat a new replica. That is the leader, also while
// its gate holds its first entry back.
func (rp *Repairer) admitter(ctx context.Context, c *catalog.ClusterView, seat uint64) (*hosted.Member, error) {
	here := rp.Services.Of(c.ID)
	i := slices.IndexFunc(here, func(h *hosted.Member) bool { return h.Leads() || h.Held() })
	if i < 0 {
		return nil, fmt.Errorf("server %s does not lead cluster %s", rp.Process.Name, c.Name)
	}
	// A gate takes the request as proof that the replica is lost, so the request must not be an old one.
	h := here[i]
	if (h.Group.Gated() || h.Held()) && !rp.Services.AskMembers(ctx, c)[seat].Lost {
		return nil, fmt.Errorf("the server of replica %d of cluster %s does not confirm that it needs a new one", seat, c.Name)
	}
	return h, nil
}

// The calls with which servers repair a cluster.
const (
	retiredCall   = peers.Call[retirement, bool](peers.CallRetired)
	rescueCall    = peers.Call[rescue, repairplan.State](peers.CallRescue)
	copyStateCall = peers.Call[stateCopy, peers.None](peers.CallCopyState)
)

// unheard reports whether the service has a replica that took over its seat, and that knows no
// leader.
func unheard(h *hosted.Member) bool {
	if h.Replica == h.Seat || !h.Running() {
		return false
	}
	leader, _ := h.Group.Leader()
	return leader == 0
}
