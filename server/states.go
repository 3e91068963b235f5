package server

import (
	"context"
	"errors"
	"path/filepath"
	"slices"

	"google.golang.org/grpc"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	statepb "github.com/perdure/perdure/api/state/v1"
	"github.com/perdure/perdure/internal/loglevel"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/states"
	"github.com/perdure/perdure/store"
	"github.com/perdure/perdure/store/statefile"
)

// newStates returns what saves and loads states on this server, and what loads them into
// clusters that begin.
func newStates(s *Server) (*states.States, *states.StartLoads) {
	all := states.New(states.Options{
		Server: s.config.Name, Dir: s.stateDir(), LogDir: s.config.Data, Logger: loglevel.Of(s.logger, loglevel.States), Events: s.events,
		Realm: s.realm.watch, Register: s.streams.add, Go: s.spawn,
	})
	return all, states.NewStartLoads(all, states.StartOptions{
		Go: s.wg.Go, Stopping: s.stopping, All: s.config.Load,
		AskSaved: func(ctx context.Context, server uint64, body []byte) ([]byte, error) {
			return savedCall.ask(ctx, s, server, body)
		},
		TellLoaded: func(ctx context.Context, server uint64, body []byte) error {
			_, err := loadedCall.ask(ctx, s, server, body)
			return err
		},
	})
}

// stateDir returns the path of the state directory.
func (s *Server) stateDir() string {
	if s.config.StateDir != "" {
		return s.config.StateDir
	}
	return filepath.Join(s.config.Data, "state")
}

// stateTarget returns a running service of a cluster as package states needs it.
func (s *Server) stateTarget(c *catalog.ClusterView, h *hosted) *states.Target {
	t := s.targetOf(c, h)
	return &states.Target{
		Cluster: c, Service: h.name, Replica: h.replica, Group: h.group,
		Do: t.do, AwaitQuiet: t.awaitQuiet, Suspended: h.suspended.Load,
		Propose:  func(ctx context.Context, command []byte) (store.Result, error) { return propose(ctx, h.group, command) },
		Extended: func(ctx context.Context) error { return s.knowsDurables(ctx, c) },
		Reserve: func(ctx context.Context, file *statefile.Manifest, stores []*statepb.LoadTarget) error {
			return s.reserveEpochs(ctx, t, file, stores)
		},
		Reach: func(ctx context.Context, level store.Level, what string, dry bool) error {
			if !dry {
				return t.reachLevel(ctx, level, what)
			}
			if f := s.lackLevel(ctx, uint32(level), replicaServers(c), what); f != nil {
				return f
			}
			return nil
		},
		Full:     func() *fault.Fault { return t.full() },
		Arriving: func(ctx context.Context, stores []string) string { return s.firstArriving(ctx, c, h, stores) },
	}
}

// firstArriving implements [states.Target.Arriving].
func (s *Server) firstArriving(ctx context.Context, c *catalog.ClusterView, h *hosted, stores []string) string {
	for i := range c.Stores {
		st := &c.Stores[i]
		if len(stores) > 0 && !slices.Contains(stores, st.Name) || s.arrived(ctx, h, st) {
			continue
		}
		// Only the leader knows that a store has arrived if it was never used.
		if a, _ := s.askMover(ctx, c, storeMove{What: moveArrived, Store: st.ID}); !a.Arrived {
			return st.Name
		}
	}
	return ""
}

// runBackups makes the scheduled backups of the services on this server.
func (s *Server) runBackups(ctx context.Context) {
	s.states.RunBackups(ctx, func(c *catalog.ClusterView, replica uint64) *states.Target {
		if h := s.find(c.ID, replica); h != nil && h.running() {
			return s.stateTarget(c, h)
		}
		return nil
	})
}

// SaveCluster implements perdurepb.AdminServer.
func (s *Server) SaveCluster(m *perdurepb.SaveClusterRequest, stream grpc.ServerStreamingServer[perdurepb.SaveClusterResponse]) error {
	var outdated error
	if m.GetRevision() != 0 {
		if outdated = s.realm.confirm(stream.Context()); outdated != nil {
			outdated = s.realm.confirm(stream.Context()) // the realm may have been electing a leader
		}
	}
	if _, err := s.viewAt(m.GetRevision()); err != nil { // the names in m are those of that revision
		return err
	}
	part, err := s.statePart(m.GetCluster(), m.GetStores())
	if err != nil {
		return err
	}
	t, err := s.serviceTarget(part, m.GetService())
	if err != nil {
		return fault.Of(err)
	}
	target := s.stateTarget(t.cluster, t.hosted)
	if m.GetRevision() != 0 {
		v, err := s.viewAt(m.GetRevision()) // it may have changed since
		if err != nil {
			return err
		}
		definition := deployment(v.Revision, t.cluster)
		if rules, define := ruleSet(v, t.cluster); define {
			target.Definition = store.AppendDefine(nil, definition, rules)
		} else {
			target.Definition = store.AppendDeploy(nil, definition)
		}
	}
	if outdated != nil {
		target.Doubt = fault.Of(outdated).Text
	}
	defer s.occupied.begin(t.cluster.ID, "saved")()
	err = s.states.Save(stream.Context(), target, m, stream.Send)
	return t.callEnd(stream.Context(), err, "saving")
}

// viewAt returns the view of the realm, or an error if it has another revision. 0 means any.
func (s *Server) viewAt(revision uint64) (*catalog.View, error) {
	switch v := s.realm.view(); {
	case revision == 0:
		return v, nil
	case v == nil || v.Revision < revision:
		return nil, fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "server %s has not seen revision %d of the realm yet; ask again", s.config.Name, revision)
	case v.Revision > revision:
		return nil, fault.Newf(perdurepb.Reason_REASON_REVISION_CONFLICT, "the realm has revision %d now, not %d; read the definition again", v.Revision, revision)
	default:
		return v, nil
	}
}

// statePart is onePart without the parts that their last store has left. The definition does not show
// these, so clients cannot know that they have to name a part.
func (s *Server) statePart(cluster string, stores []string) (string, error) {
	if v := s.realm.view(); v != nil && !slices.ContainsFunc(v.Parts(cluster), func(c *catalog.ClusterView) bool { return c.Name != cluster && !emptied(c) }) {
		return cluster, nil
	}
	return s.onePart(cluster, stores)
}

// LoadCluster implements perdurepb.AdminServer.
func (s *Server) LoadCluster(stream grpc.BidiStreamingServer[perdurepb.LoadClusterRequest, perdurepb.LoadClusterResponse]) error {
	receive := func() (*perdurepb.LoadClusterRequest, error) {
		m, err := stream.Recv()
		if err != nil {
			return nil, receiveFault(err)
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
	part, err := s.statePart(open.GetCluster(), nil)
	if err != nil {
		return err
	}
	t, err := s.clusterTarget(part)
	if err != nil {
		return fault.Of(err)
	}
	defer s.occupied.begin(t.cluster.ID, "loaded")()
	err = s.states.Load(stream.Context(), s.stateTarget(t.cluster, t.hosted), open, receive, stream.Send)
	return t.callEnd(stream.Context(), err, "loading")
}

// ReadState implements perdurepb.AdminServer.
func (s *Server) ReadState(m *perdurepb.ReadStateRequest, stream grpc.ServerStreamingServer[perdurepb.ReadStateResponse]) error {
	err := s.states.Read(m.GetName(), func(chunk []byte) error {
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
func (s *Server) MarkLoaded(_ context.Context, m *perdurepb.MarkLoadedRequest) (*perdurepb.MarkLoadedResponse, error) {
	name, err := s.states.MarkLoaded(m.GetName())
	if err != nil {
		return nil, fault.Of(err)
	}
	return &perdurepb.MarkLoadedResponse{Name: name}, nil
}

// DiscardState implements perdurepb.AdminServer.
func (s *Server) DiscardState(_ context.Context, m *perdurepb.DiscardStateRequest) (*perdurepb.DiscardStateResponse, error) {
	if err := s.states.Discard(m.GetName()); err != nil {
		return nil, fault.Of(err)
	}
	return &perdurepb.DiscardStateResponse{}, nil
}

// callEnd returns what a call about a state returns to gRPC if it ended with err. ctx
// is gRPC's.
func (t *target) callEnd(ctx context.Context, err error, what string) error {
	if err == nil {
		return nil
	}
	if gone := clientGone(ctx, err); gone != nil {
		return gone
	}
	f := fault.Of(err)
	if f.Reason == perdurepb.Reason_REASON_INTERNAL || f.Reason == perdurepb.Reason_REASON_CORRUPT {
		t.server.logger.Error(what+" failed", "cluster", t.cluster.Name, "err", err)
	}
	return t.fault(f)
}

// serviceTarget finds a service of a cluster on this server. Without a name it finds
// the leader.
func (s *Server) serviceTarget(cluster, service string) (*target, error) {
	if service == "" {
		return s.clusterTarget(cluster)
	}
	c, err := s.clusterNamed(cluster)
	if err != nil {
		return nil, err
	}
	for _, h := range s.of(c.ID) {
		if h.name == service && h.running() {
			return s.targetOf(c, h), nil
		}
	}
	return nil, s.hostOf(c, service)
}

// hostOf returns the error for a service that this server does not run. It names the
// server that runs it.
func (s *Server) hostOf(c *catalog.ClusterView, service string) *fault.Fault {
	services := c.Present()
	names := make([]string, len(services))
	for i, svc := range services {
		names[i] = svc.Name
		switch {
		case svc.Name != service:
		case svc.ServerName == s.config.Name:
			return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "service %s of cluster %s on server %s: %s", service, c.Name, s.config.Name, unreadyService(s.find(c.ID, svc.ReplicaID)))
		default:
			f := fault.Newf(perdurepb.Reason_REASON_NOT_LEADER, "service %s of cluster %s is on server %s", service, c.Name, svc.ServerName)
			if srv, ok := s.realm.view().ServerByID(svc.ServerID); ok && srv.Client != "" {
				f.Leader = &perdurepb.Leader{Server: srv.Name, Address: srv.Client}
			}
			return f
		}
	}
	return fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "cluster %s has no service %q%s", c.Name, service, fault.Suggest(service, names))
}

// The calls that concern states. Package states encodes the first two.
const (
	savedCall     = peerCall[[]byte, []byte](callSaved)
	loadedCall    = peerCall[[]byte, none](callLoaded)
	pieceCall     = peerCall[statePiece, []byte](callStatePiece)
	storeMoveCall = peerCall[storeMove, storeMoved](callStoreMove)
)

func (s *Server) serveTransfer() {
	savedCall.serve(s, func(_ context.Context, body []byte) ([]byte, error) { return s.startLoads.OnSaved(body) })
	loadedCall.serve(s, func(_ context.Context, body []byte) (none, error) { return none{}, s.startLoads.OnLoaded(body) })
	pieceCall.serve(s, func(_ context.Context, m statePiece) ([]byte, error) { return s.states.Piece(m.File, m.Offset) })
	storeMoveCall.serve(s, func(ctx context.Context, m storeMove) (storeMoved, error) { return s.storeMove(ctx, m), nil })
}

// fetchState copies a state file of another server into the state directory, under the name as.
func (s *Server) fetchState(ctx context.Context, server uint64, file, hash, as string) error {
	return s.states.Fetch(ctx, as, hash, func(ctx context.Context, offset int64) ([]byte, error) {
		return pieceCall.ask(ctx, s, server, statePiece{file, offset})
	})
}
