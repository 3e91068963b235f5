package server

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/eventlog"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
)

// Resolve implements perdurepb.MessagesServer.
func (s *Server) Resolve(ctx context.Context, m *perdurepb.ResolveRequest) (*perdurepb.ResolveResponse, error) {
	t, err := s.resolveFor(s.callerOf(ctx), m.GetEndpoint())
	if err != nil {
		return nil, fault.Of(err)
	}
	v := s.realm.view()
	r := &perdurepb.ResolveResponse{
		EndpointId: t.endpoint.ID, StoreId: t.store.ID, Store: t.store.Name, ClusterId: t.cluster.ID, Cluster: t.cluster.Name,
		RealmRevision: v.Revision, Leader: s.leader(t.cluster), Durability: durabilityProto(t.cluster.Durability),
		MaxMessageSize: uint64(t.store.MaxMessageSize), Noconfirm: t.noconfirm(),
		HeartbeatMs: uint64(t.cluster.Tuning.ClientHeartbeat.Milliseconds()), TimeoutMs: uint64(t.cluster.Tuning.ClientTimeout.Milliseconds()),
		State: s.stateOf(t),
	}
	for _, svc := range t.cluster.Present() {
		if srv, ok := v.ServerByID(svc.ServerID); ok && srv.Client != "" {
			r.Candidates = append(r.Candidates, &perdurepb.Leader{Server: srv.Name, Address: srv.Client, Region: srv.Region})
		}
	}
	return r, nil
}

// forming is the error for calls that need a realm while this server knows none.
func (s *Server) forming() error {
	if v := s.realm.view(); v != nil && v.Founded {
		return nil
	}
	if err := s.realm.failure(); err != nil {
		return fault.Of(fmt.Errorf("server %s knows no realm: %w", s.config.Name, err))
	}
	return fault.Newf(perdurepb.Reason_REASON_REALM_FORMING, "the realm is not formed yet; waiting for %s", s.realm.waitingFor())
}

// GetRealm implements perdurepb.AdminServer.
func (s *Server) GetRealm(ctx context.Context, m *perdurepb.GetRealmRequest) (*perdurepb.GetRealmResponse, error) {
	if err := s.forming(); err != nil {
		return nil, err
	}
	v := s.realm.view()
	rev, ok := v.At(m.GetRevision())
	if !ok && v.Revision != 0 {
		if found := s.realm.revisionElsewhere(ctx, m.GetRevision()); found != nil {
			return found, nil
		}
	}
	if !ok {
		if v.Revision == 0 {
			return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "no realm definition was applied yet; apply one with perdure realm apply FILE")
		}
		return nil, fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "server %s has no revision %d; the newest is %d, and core servers keep all", s.config.Name, m.GetRevision(), v.Revision)
	}
	return s.realm.revisionProto(v, rev), nil
}

// PlanRealm implements perdurepb.AdminServer.
func (s *Server) PlanRealm(ctx context.Context, m *perdurepb.PlanRealmRequest) (*perdurepb.PlanRealmResponse, error) {
	if err := s.forming(); err != nil {
		return nil, err
	}
	r := s.plan(ctx, m.GetFile(), m.GetDocument())
	if r.Code != catalog.OK {
		return nil, realmFault(r)
	}
	return &perdurepb.PlanRealmResponse{Revision: r.Revision, Changes: s.losing(ctx, m, changesProto(r.Changes)), Warnings: problemsProto(append(r.Problems, unsecuring(m.GetFile(), r.Changes)...))}, nil
}

// ApplyRealm implements perdurepb.AdminServer. It returns when every cluster of
// the new definition has applied it, unless no_wait is set.
func (s *Server) ApplyRealm(ctx context.Context, m *perdurepb.ApplyRealmRequest) (*perdurepb.ApplyRealmResponse, error) {
	return s.applyExamined(ctx, m, nil)
}

// applyRealm applies a definition if the realm has the revision that m expects. last is a last check,
// right before the realm changes. It may be nil.
func (s *Server) applyRealm(ctx context.Context, m *perdurepb.ApplyRealmRequest, last func(context.Context, *perdurepb.ApplyRealmRequest) *fault.Fault) (*perdurepb.ApplyRealmResponse, error) {
	if err := s.forming(); err != nil {
		return nil, err
	}
	v, f := s.viewSince(ctx, m.GetExpectedRevision())
	if f != nil {
		return nil, f
	}
	if err := s.stillMay(ctx); err != nil { // under the revision that the definition replaces
		return nil, err
	}
	if v.Revision > m.GetExpectedRevision() {
		// The checks below would judge another change than the client means. The newest document may be
		// applied again, because its answer may have been lost.
		newest, _ := v.At(0)
		if _, document, err := realm.Read(m.GetFile(), m.GetDocument()); err == nil && !bytes.Equal(newest.Document, document) {
			return nil, fault.Newf(perdurepb.Reason_REASON_REVISION_CONFLICT, "the realm is at revision %d, not %d; look at what changed and apply again", v.Revision, m.GetExpectedRevision())
		}
	}
	if f := wouldOpen(v, m); f != nil {
		return nil, f
	}
	resizes, f := s.resizes(ctx, m.GetFile(), m.GetDocument())
	if f != nil {
		return nil, f
	}
	command, err := catalog.Apply{
		Document: m.GetDocument(), File: m.GetFile(), Expected: m.GetExpectedRevision(), Check: m.GetCheck(), Resize: resizes,
	}.Encode()
	var wrong *realm.Problems
	if errors.As(err, &wrong) {
		return nil, realmFault(catalog.Result{Code: catalog.Invalid, Problems: *wrong})
	}
	if err != nil {
		return nil, fault.Newf(perdurepb.Reason_REASON_REALM_INVALID, "%v", err)
	}
	made, warnings, f := s.refuses(ctx, m.GetFile(), m.GetDocument())
	if f != nil {
		return nil, f
	}
	if last != nil {
		if f := last(ctx, m); f != nil {
			return nil, f
		}
	}
	if err := s.prepareFor(ctx, m.GetFile(), m.GetDocument()); err != nil {
		return nil, fault.Of(err)
	}
	r, err := s.realm.submitAs(ctx, m, command, false)
	if f := changeFault(ctx, r, err, "the realm was not changed, or it is not known whether it was"); f != nil {
		return nil, f
	}
	s.logger.Info("realm definition applied", "revision", r.Revision, "changes", len(r.Changes))
	if len(r.Changes) > 0 {
		s.events.Add(eventlog.RealmApplied, "", "revision %d has %s%s", r.Revision, usertext.Count(len(r.Changes), "change"), s.by(ctx))
	}
	if open := unsecuring(m.GetFile(), r.Changes); open != nil {
		s.events.Add(eventlog.RealmUnsecured, "", "revision %d removes all permissions: everyone who can connect may do everything%s", r.Revision, s.by(ctx))
		warnings = append(warnings, open...)
	}
	r.Problems = append(r.Problems, warnings...)
	if !m.GetNoWait() {
		waits, err := s.awaitDeployed(ctx, r.Revision)
		if err != nil {
			return nil, err
		}
		r.Problems = append(r.Problems, waits...)
	}
	return &perdurepb.ApplyRealmResponse{Revision: r.Revision, Changes: changesProto(realm.Adopting(r.Changes, made)), Warnings: problemsProto(r.Problems)}, nil
}

// clusterState is what a server tells another about its part in a cluster.
type clusterState struct {
	Leads    bool   `json:"leads"`
	Revision uint64 `json:"revision"`

	Suspended bool `json:"suspended,omitempty"`
	// Judged are the revision and the changes of the realm for which the leader has computed
	// what is read-only.
	Judged [2]uint64 `json:"judged"`
	// Unplaced says which durables of the definition the cluster does not have, and why.
	Unplaced []string `json:"unplaced,omitempty"`
	// Members are the services of the cluster on the server.
	Members []member `json:"members,omitempty"`
}

// askLeaders asks the servers of the clusters for which about returns true. It returns
// the answers of the leaders by cluster id. A cluster whose leader does not answer is
// missing.
func (s *Server) askLeaders(ctx context.Context, v *catalog.View, about func(*catalog.ClusterView) bool) map[uint64]clusterState {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	ids := map[uint64][]uint64{} // by server
	for i := range v.Clusters {
		c := &v.Clusters[i]
		if !about(c) {
			continue
		}
		for _, svc := range c.All() {
			if !slices.Contains(ids[svc.ServerID], c.ID) {
				ids[svc.ServerID] = append(ids[svc.ServerID], c.ID)
			}
		}
	}
	leaders := map[uint64]clusterState{}
	for server, states := range s.statesAt(ctx, ids) {
		for i, st := range states {
			if st.Leads {
				leaders[ids[server][i]] = st
			}
		}
	}
	return leaders
}

// clustersCall asks a server about its part in some clusters, by their ids.
const clustersCall = peerCall[[]uint64, []clusterState](callClusters)

func (s *Server) serveHosted() { clustersCall.serve(s, s.clusterStates) }

// statesAt asks servers about clusters. Both maps are by server. One that does not answer is missing.
func (s *Server) statesAt(ctx context.Context, ids map[uint64][]uint64) map[uint64][]clusterState {
	all := gather(maps.Keys(ids), func(server uint64) ([]clusterState, error) { return clustersCall.ask(ctx, s, server, ids[server]) })
	maps.DeleteFunc(all, func(server uint64, states []clusterState) bool { return len(states) != len(ids[server]) })
	return all
}

// clusterStates does not query any group: the reconciler keeps what it reports.
func (s *Server) clusterStates(_ context.Context, ids []uint64) ([]clusterState, error) {
	states := make([]clusterState, len(ids))
	for i, id := range ids {
		states[i].Members = s.members(id)
		for _, h := range s.of(id) {
			if !h.running() {
				continue
			}
			if h.group.Leads() {
				states[i].Leads, states[i].Revision = true, h.revision.Load()
				states[i].Suspended, states[i].Unplaced = h.suspended.Load(), h.unplacedNow()
				if v := h.judged.Load(); v != nil {
					states[i].Judged = [2]uint64{v.Revision, v.Changes}
				}
			}
		}
	}
	return states, nil
}

func problemsProto(ps []realm.Problem) []*perdurepb.Problem {
	out := make([]*perdurepb.Problem, len(ps))
	for i, p := range ps {
		out[i] = &perdurepb.Problem{Line: int32(p.Line), Column: int32(p.Column), Path: p.Path, Message: p.Message, Warning: p.Warning}
	}
	return out
}

func changesProto(cs []realm.Change) []*perdurepb.Change {
	out := make([]*perdurepb.Change, len(cs))
	for i, c := range cs {
		out[i] = &perdurepb.Change{Path: c.Path, Action: string(c.Action), Detail: c.Detail, Destroys: c.Destroys}
	}
	return out
}
