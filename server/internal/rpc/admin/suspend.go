package admin

import (
	"context"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/internal/state/realmnode"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// SuspendCluster implements perdurepb.AdminServer. It answers when all earlier
// deliveries are settled or taken back.
func (adm *Admin) SuspendCluster(ctx context.Context, m *perdurepb.SuspendClusterRequest) (*perdurepb.SuspendClusterResponse, error) {
	t, err := adm.Finder.ClusterTarget(m.GetCluster())
	if err != nil {
		return nil, fault.Of(err)
	}
	if err := adm.knowsParts(ctx, t); err != nil {
		return nil, t.Fault(err)
	}
	adm.awaitDefinition(ctx, t.Service)
	// The load with which a cluster begins ends with a resumption, which would undo this suspension.
	if loads := adm.Finder.StartLoads; loads.Why(t.Cluster) == "" {
		if f := loads.Refuses(t.Cluster); f != nil {
			return nil, fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "nothing was changed: %s; try again", f.Text)
		}
	}
	if _, err := t.Propose(ctx, store.AppendSuspend(nil, int64(t.Cluster.Tuning.SuspendGrace))); err != nil {
		return nil, t.Fault(err)
	}
	others := adm.Realm.View().OtherParts(m.GetCluster())
	more := make([]uint64, len(others))
	wait := adm.eachPart(others, func(i int, part string) error { // suspend_grace passes for all parts at a time
		r, err := atLeader(ctx, adm, &perdurepb.SuspendClusterRequest{Cluster: part}, adm.SuspendCluster, perdurepb.AdminClient.SuspendCluster)
		more[i] = r.GetRecalled()
		return err
	})
	recalled, err := t.AwaitQuiet(ctx)
	if other := wait(); err == nil && other != nil {
		return nil, other
	}
	if err != nil {
		return nil, t.Fault(err)
	}
	for _, n := range more {
		recalled += n
	}
	adm.Process.Logger.Info("cluster suspended", "cluster", t.Cluster.Name, "recalled", recalled)
	adm.Process.Events.Add(eventlog.Suspended, t.Cluster.Name, "cluster %s is suspended%s", t.Cluster.Name, guard.By(ctx))
	return &perdurepb.SuspendClusterResponse{Recalled: recalled}, nil
}

// adoptionTime is how long a suspension waits for a definition that is on its way.
const adoptionTime = 2 * time.Second

// awaitDefinition lets a cluster adopt the present definition before it is suspended. Afterwards it would
// adopt none that deletes something, and the move of a store would be refused. A cluster that was
// just formed again needs a moment for that.
func (adm *Admin) awaitDefinition(ctx context.Context, h *hosted.Member) {
	ctx, cancel := context.WithTimeout(ctx, adoptionTime)
	defer cancel()
	for h.Leads() && !h.Suspended.Load() && h.Revision.Load() < adm.Realm.View().Revision && process.Pause(ctx, realmnode.Retry) {
	}
}

// ResumeCluster implements perdurepb.AdminServer.
func (adm *Admin) ResumeCluster(ctx context.Context, m *perdurepb.ResumeClusterRequest) (*perdurepb.ResumeClusterResponse, error) {
	t, err := adm.Finder.ClusterTarget(m.GetCluster())
	if err != nil {
		return nil, fault.Of(err)
	}
	if err := adm.knowsParts(ctx, t); err != nil {
		return nil, t.Fault(err)
	}
	if err := adm.awaitStores(ctx, m.GetCluster()); err != nil {
		return nil, err
	}
	if _, err := t.Propose(ctx, store.AppendResume(nil)); err != nil {
		f := fault.Of(err)
		if f.Reason == perdurepb.Reason_REASON_LOADING {
			f = fault.Newf(f.Reason, "a state is being loaded into cluster %s: repeat that command, or end it with perdure cluster load %[1]s --abort", t.Cluster.Name)
		}
		return nil, t.Fault(f)
	}
	adm.Process.Logger.Info("cluster resumed", "cluster", t.Cluster.Name)
	adm.Process.Events.Add(eventlog.Resumed, t.Cluster.Name, "cluster %s is resumed%s", t.Cluster.Name, guard.By(ctx))
	if err := adm.eachPart(adm.Realm.View().OtherParts(m.GetCluster()), func(_ int, part string) error {
		_, err := atLeader(ctx, adm, &perdurepb.ResumeClusterRequest{Cluster: part}, adm.ResumeCluster, perdurepb.AdminClient.ResumeCluster)
		return err
	})(); err != nil {
		return nil, err
	}
	return &perdurepb.ResumeClusterResponse{}, nil
}

// awaitStores waits until all stores that move into a cluster or out of it have arrived. Shortly before ctx ends,
// it returns an error that names one that has not.
func (adm *Admin) awaitStores(ctx context.Context, name string) error {
	ctx, cancel := process.BeforeDeadline(ctx)
	defer cancel()
	for {
		late, why := adm.Transfer.LateStore(ctx, name)
		if late == nil {
			return nil
		}
		if !process.Pause(ctx, realmnode.Retry) { // poll, because the state of another server causes no event here
			if why != "" {
				why = "; the last attempt failed: " + why
			}
			return fault.Newf(perdurepb.Reason_REASON_LOADING, "store %s has moved, and is being copied: repeat the command until it is done%s", late.Name, why)
		}
	}
}

// knowsParts returns an error if the log of the part that t leads has heard of a later revision of the
// realm than this server. The cluster may have other parts in it, and a store may be on its way.
func (adm *Admin) knowsParts(ctx context.Context, t *route.Target) error {
	var heard uint64
	err := t.Do(ctx, func(svc *service.Core) {
		heard = svc.Revision()
		svc.Stores(func(st store.Store) bool {
			heard = max(heard, st.Sealed())
			return true
		})
	})
	if err != nil || adm.Realm.View().Revision >= heard {
		return err
	}
	return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "cluster %s has heard of revision %v of the realm, and its leader, server %s, has not; "+
		"check its connections to the core servers",
		t.Cluster.Name, usertext.Revision(heard), adm.Process.Name)
}
