package admin

import (
	"context"
	"maps"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// RaiseLevel implements perdurepb.AdminServer. A cluster rises to the level of its realm.
func (adm *Admin) RaiseLevel(ctx context.Context, m *perdurepb.RaiseLevelRequest) (*perdurepb.RaiseLevelResponse, error) {
	what := "an operator's upgrade" + guard.By(ctx)
	if m.GetCluster() == "" {
		return adm.raiseRealm(ctx, what)
	}
	t, err := adm.Finder.ClusterTarget(m.GetCluster())
	if err != nil {
		return nil, fault.Of(err)
	}
	var before store.Level
	level := store.Level(adm.Realm.LevelFor(ctx, cluster.NewestLevel))
	if err = t.Do(ctx, func(svc *service.Core) { before = svc.Level() }); err == nil {
		err = t.ReachLevel(ctx, level, what)
	}
	if err != nil {
		return nil, t.Fault(err)
	}
	r := &perdurepb.RaiseLevelResponse{Before: uint32(before), Level: uint32(max(before, level))}
	for _, part := range adm.Realm.View().OtherParts(m.GetCluster()) {
		other, err := atLeader(ctx, adm, &perdurepb.RaiseLevelRequest{Cluster: part}, adm.RaiseLevel, perdurepb.AdminClient.RaiseLevel)
		if err != nil {
			return nil, err
		}
		r.Before = min(r.Before, other.GetBefore())
	}
	return r, nil
}

// raiseRealm raises the level of the realm group. An upgrade begins with this group. So the servers
// of all clusters must know the level, too: otherwise the way back would close for half an upgrade.
func (adm *Admin) raiseRealm(ctx context.Context, what string) (*perdurepb.RaiseLevelResponse, error) {
	if err := adm.Realm.Forming(); err != nil {
		return nil, fault.Of(err)
	}
	v := adm.Realm.View()
	servers := v.GroupServers()
	for i := range v.Clusters {
		maps.Copy(servers, v.Clusters[i].ReplicaServers())
	}
	if v.Level < catalog.NewestLevel { // a repeat waits for no server
		if f := adm.Peers.LackLevel(ctx, uint32(catalog.NewestLevel), servers, "the upgrade"); f != nil {
			return nil, f
		}
	}
	if err := adm.Realm.RaiseRealm(ctx, catalog.NewestLevel, what); err != nil {
		return nil, fault.Of(err)
	}
	return &perdurepb.RaiseLevelResponse{Before: uint32(v.Level), Level: uint32(catalog.NewestLevel)}, nil
}
