package admin

import (
	"context"
	"errors"
	"slices"

	"google.golang.org/grpc"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/translate"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/internal/state/route"
	"github.com/perdure/perdure/store"
)

// SaveCluster implements perdurepb.AdminServer.
func (adm *Admin) SaveCluster(m *perdurepb.SaveClusterRequest, stream grpc.ServerStreamingServer[perdurepb.SaveClusterResponse]) error {
	var outdated error
	if m.GetRevision() != 0 {
		if outdated = adm.Realm.Confirm(stream.Context()); outdated != nil {
			outdated = adm.Realm.Confirm(stream.Context()) // the realm may have been electing a leader
		}
	}
	if _, err := adm.viewAt(m.GetRevision()); err != nil { // the names in m are those of that revision
		return err
	}
	part, err := adm.statePart(m.GetCluster(), m.GetStores())
	if err != nil {
		return err
	}
	t, err := adm.serviceTarget(part, m.GetService())
	if err != nil {
		return fault.Of(err)
	}
	target := adm.Transfer.StateTarget(t.Cluster, t.Service)
	if m.GetRevision() != 0 {
		v, err := adm.viewAt(m.GetRevision()) // it may have changed since
		if err != nil {
			return err
		}
		target.Definition = store.AppendDefine(nil, translate.Deployment(v.Revision, t.Cluster), translate.RuleSet(v, t.Cluster))
	}
	if m.GetService() == "" { // no other server can save a named service
		target.Hung = t.Hung
	}
	if outdated != nil {
		target.Doubt = fault.Of(outdated).Text
	}
	defer adm.Services.Occupied.Begin(t.Cluster.ID, "saved")()
	err = adm.States.Save(stream.Context(), target, m, stream.Send)
	return t.CallEnd(stream.Context(), err, "saving")
}

// viewAt returns the view of the realm, or an error if it has another revision. 0 means any.
func (adm *Admin) viewAt(revision uint64) (*catalog.View, error) {
	switch v := adm.Realm.View(); {
	case revision == 0:
		return v, nil
	case v == nil || v.Revision < revision:
		return nil, fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "server %s has not seen revision %v of the realm yet; ask again",
			adm.Process.Name, usertext.Revision(revision))
	case v.Revision > revision:
		return nil, fault.Newf(perdurepb.Reason_REASON_REVISION_CONFLICT, "the realm has revision %v now, not %v; read the definition again",
			usertext.Revision(v.Revision), usertext.Revision(revision))
	default:
		return v, nil
	}
}

// statePart is onePart without the parts that their last store has left. The definition does not show
// these, so clients cannot know that they have to name a part.
func (adm *Admin) statePart(cluster string, stores []string) (string, error) {
	if v := adm.Realm.View(); v != nil && !slices.ContainsFunc(v.Parts(cluster), func(c *catalog.ClusterView) bool { return c.Name != cluster && !c.Emptied() }) {
		return cluster, nil
	}
	return adm.onePart(cluster, stores)
}

// LoadCluster implements perdurepb.AdminServer.
func (adm *Admin) LoadCluster(stream grpc.BidiStreamingServer[perdurepb.LoadClusterRequest, perdurepb.LoadClusterResponse]) error {
	receive := func() (*perdurepb.LoadClusterRequest, error) {
		m, err := stream.Recv()
		if err != nil {
			return nil, fault.OfReceive(err)
		}
		return m, nil
	}
	first, err := receive()
	if err != nil {
		return err
	}
	open := first.GetOpen()
	if open == nil || len(first.GetChunk()) > 0 {
		return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "the first frame of a load must be open")
	}
	part, err := adm.statePart(open.GetCluster(), nil)
	if err != nil {
		return err
	}
	t, err := adm.Finder.ClusterTarget(part)
	if err != nil {
		return fault.Of(err)
	}
	defer adm.Services.Occupied.Begin(t.Cluster.ID, "loaded")()
	target := adm.Transfer.StateTarget(t.Cluster, t.Service)
	target.Loadable = adm.Virtual.Loadable
	err = adm.States.Load(stream.Context(), target, open, receive, stream.Send)
	return t.CallEnd(stream.Context(), err, "loading")
}

// ReadState implements perdurepb.AdminServer.
func (adm *Admin) ReadState(m *perdurepb.ReadStateRequest, stream grpc.ServerStreamingServer[perdurepb.ReadStateResponse]) error {
	err := adm.States.Read(m.GetName(), func(chunk []byte) error {
		if err := context.Cause(stream.Context()); err != nil {
			return err // the client may have lost its permission
		}
		return stream.Send(&perdurepb.ReadStateResponse{Chunk: chunk})
	})
	var gone *fault.Gone
	if err == nil || errors.As(err, &gone) {
		return err
	}
	return fault.Of(err)
}

// MarkLoaded implements perdurepb.AdminServer.
func (adm *Admin) MarkLoaded(_ context.Context, m *perdurepb.MarkLoadedRequest) (*perdurepb.MarkLoadedResponse, error) {
	name, err := adm.States.MarkLoaded(m.GetName())
	if err != nil {
		return nil, fault.Of(err)
	}
	return &perdurepb.MarkLoadedResponse{Name: name}, nil
}

// DiscardState implements perdurepb.AdminServer.
func (adm *Admin) DiscardState(ctx context.Context, m *perdurepb.DiscardStateRequest) (*perdurepb.DiscardStateResponse, error) {
	found, err := adm.Repair.DiscardCopy(ctx, m.GetName())
	if !found {
		err = adm.States.Discard(m.GetName())
	}
	if err != nil {
		return nil, fault.Of(err)
	}
	return &perdurepb.DiscardStateResponse{}, nil
}

// serviceTarget finds a service of a cluster on this server. Without a name it finds
// the leader.
func (adm *Admin) serviceTarget(cluster, service string) (*route.Target, error) {
	if service == "" {
		return adm.Finder.ClusterTarget(cluster)
	}
	c, err := adm.Finder.ClusterNamed(cluster)
	if err != nil {
		return nil, err
	}
	for _, h := range adm.Services.Of(c.ID) {
		if h.Name == service && h.Running() {
			return adm.Finder.TargetOf(c, h), nil
		}
	}
	return nil, adm.hostOf(c, service)
}

// hostOf returns the error for a service that this server does not run. It names the
// server that runs it.
func (adm *Admin) hostOf(c *catalog.ClusterView, service string) *fault.Fault {
	services := c.Present()
	names := make([]string, len(services))
	for i, svc := range services {
		names[i] = svc.Name
		switch {
		case svc.Name != service:
		case svc.ServerName == adm.Process.Name:
			return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "service %s of cluster %s on server %s: %s", service, c.Name, adm.Process.Name, hosted.Unready(adm.Services.Find(c.ID, svc.ReplicaID)))
		default:
			f := fault.Newf(perdurepb.Reason_REASON_NOT_LEADER, "service %s of cluster %s is on server %s", service, c.Name, svc.ServerName)
			if srv, ok := adm.Realm.View().ServerByID(svc.ServerID); ok && srv.Client != "" {
				f.Leader = &perdurepb.Leader{Server: srv.Name, Address: srv.Client}
			}
			return f
		}
	}
	return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "cluster %s has no service %q%s", c.Name, service, fault.Suggest(service, names))
}
