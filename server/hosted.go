package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/cluster/raftlog"
	"github.com/perdure/perdure/durable"
	"github.com/perdure/perdure/internal/histogram"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/access"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/service"
	"github.com/perdure/perdure/store"
)

// hosted is one persistence service on this server: a replica of its cluster's group. Only the reconciler sets
// its fields, and only before other goroutines see it. To try a start again, it makes a copy.
type hosted struct {
	cluster uint64               // id
	known   *catalog.ClusterView // its cluster when the service was made
	epoch   uint16               // of the cluster
	tuning  realm.Tuning

	name       string // of the service
	replica    uint64 // in the group: the replica id that the realm assigned
	id         uint64 // that has the seat; another one if it took over
	copy       uint64 // its number in the log engine
	durability realm.Durability
	late       bool // it was not there when its group began

	// These are nil while it does not run.
	group      *cluster.Group[store.Result]
	service    *service.Service
	log        *raftlog.Log
	publishing *histogram.Histogram // times of batches

	opened  chan struct{} // closed when the group is set, or the replica did not start
	err     error         // why it does not run
	was     error         // why the previous attempt to start it failed
	waiting string        // the condition for its start

	*progress
}

// progress is what changes while a service exists. Its copies share it, and any goroutine may use it.
type progress struct {
	reader    atomic.Bool                         // whether it is a read replica
	hasStores atomic.Bool                         // see defined
	revision  atomic.Uint64                       // of the definition that the service is known to have applied
	suspended atomic.Bool                         // whether the cluster is suspended, as this replica has applied it
	readOnly  atomic.Pointer[readOnlyStoresSince] // as this replica has applied it
	settled   atomic.Bool                         // whether the others are known to count on this replica
	waitsFor  atomic.Pointer[string]              // the condition for a new replica; set while it is lost
	resizing  atomic.Uint64                       // the revision whose services the group was told to have

	// Of a service that leads.
	judged    atomic.Pointer[catalog.View] // the view for which it has computed the read-only stores
	unadopted atomic.Pointer[[]string]     // the durables of the definition that the cluster lacks, and why
	changing  atomic.Pointer[string]       // how far a change of the durability is
	stall     stall                        // of a change of services
	saved     atomic.Pointer[savedStores]  // its last attempt to set stores aside
}

// defined reports whether the service has applied a definition. Before that, a new cluster has
// no stores. It asks the group only until it has.
func (h *hosted) defined() bool {
	if h.hasStores.Load() {
		return true
	}
	ctx, cancel := context.WithTimeout(context.Background(), proposeTimeout)
	defer cancel()
	err := h.group.Do(ctx, func(cluster.Now) { h.hasStores.Store(h.service.Revision() > 0) })
	return err != nil || h.hasStores.Load() // the caller learns of the error by itself
}

// votes reports whether the service's replica runs and has a vote, as far as it knows.
func (h *hosted) votes() bool { return h.running() && slices.Contains(h.group.Voters(), h.id) }

// joined reports whether the service's replica runs, and is the member of its group that it is to
// be.
func (h *hosted) joined() bool {
	return h.votes() || h.reader.Load() && h.running() && h.group.Learns()
}

// ready waits until group is set, for work that the service asks for. The service may ask while
// the replica is being started.
func (h *hosted) ready(ctx context.Context) bool {
	select {
	case <-h.opened:
		return h.group != nil
	case <-ctx.Done():
		return false
	}
}

// leads reports whether the service leads its cluster, in its own opinion.
func (h *hosted) leads() bool { return h.running() && h.group.Leads() }

// running reports whether the service's replica has started, and has not stopped.
func (h *hosted) running() bool { return h.group != nil && h.group.Err() == nil }

// gaveUp reports whether the replica still runs, or has failed, and must not run again.
func (h *hosted) gaveUp() bool { return h.group != nil && h.log.MayHaveForgotten() != nil }

// target is where a client's request goes: the endpoint, and the service on this
// server that leads its store's cluster.
type target struct {
	endpoint *catalog.EndpointView
	cluster  *catalog.ClusterView
	store    *catalog.StoreView
	hosted   *hosted
	server   *Server
}

// targetOf returns the target for a service of a cluster. It has neither endpoint nor store.
func (s *Server) targetOf(c *catalog.ClusterView, h *hosted) *target {
	return &target{cluster: c, hosted: h, server: s}
}

// resolve finds an endpoint and what it maps to. If the realm has permissions, its error suggests
// no other endpoint.
func (s *Server) resolve(endpoint string) (*target, error) {
	return s.resolveFor(access.Principal{}, endpoint)
}

// resolveFor is resolve with an error that suggests an endpoint which a client may use.
func (s *Server) resolveFor(who access.Principal, endpoint string) (*target, error) {
	if err := s.forming(); err != nil {
		return nil, err
	}
	v := s.realm.view()
	if v.Revision == 0 {
		// Clients retry this error: newly formed servers have no endpoints until the
		// operator applies a definition.
		return nil, fault.Newf(perdurepb.Reason_REASON_REALM_FORMING, "there is no realm definition yet; apply one with perdure realm apply FILE")
	}
	e, ok := v.Endpoints[endpoint]
	if !ok {
		if err := message.ValidName(endpoint); err != nil {
			return nil, fmt.Errorf("endpoint: %w", err)
		}
		return nil, fault.Newf(perdurepb.Reason_REASON_NO_SUCH_ENDPOINT, "no endpoint %q in realm %s revision %d%s", endpoint, v.Realm.Name, v.Revision, suggestEndpoint(v, who, endpoint))
	}
	c, st := v.Store(e.StoreID)
	if st == nil {
		return nil, fault.Newf(perdurepb.Reason_REASON_NO_SUCH_STORE, "endpoint %s maps to store %s, which does not exist", endpoint, e.Store)
	}
	return &target{endpoint: &e, cluster: c, store: st, server: s}, nil
}

// knowsEndpoint are the permissions of which each lets a user know the name of an endpoint.
var knowsEndpoint = []realm.Permission{realm.MayPublish, realm.MaySubscribe, realm.MayCreateDurables, realm.MayBrowse, realm.MayReadRealm}

func suggestEndpoint(v *catalog.View, who access.Principal, endpoint string) string {
	var names []string
	for _, e := range v.Realm.Endpoints {
		on := realm.Object{Endpoint: e.Name, Store: e.Store}
		if slices.ContainsFunc(knowsEndpoint, func(p realm.Permission) bool { return v.Realm.Security.Allows(who.Subject, p, on) }) {
			names = append(names, e.Name)
		}
	}
	return fault.Suggest(endpoint, names)
}

// unreached is the refusal for a durable that a request names by its id, and that the endpoint does
// not reach. It does not tell the name.
func (t *target) unreached() *fault.Fault {
	return fault.Newf(perdurepb.Reason_REASON_PERMISSION_DENIED, "endpoint %q does not reach that durable; its key durables in the realm definition must list it", t.endpoint.Name)
}

// target resolves an endpoint for a stream. Only the leader of the store's cluster
// serves it.
func (s *Server) target(endpoint string, store uint64) (*target, error) {
	if s.stopping() {
		return nil, fault.Newf(perdurepb.Reason_REASON_STOPPING, "server %s is stopping; reconnect to another", s.config.Name)
	}
	t, err := s.resolve(endpoint)
	if err != nil {
		return nil, err
	}
	// A store gets a higher id with each move. Its sessions tell whether it is the one that the client knew.
	if moved := t.store.MovedFrom != 0 && store < t.store.ID; store != 0 && store != t.store.ID && !moved {
		return nil, fault.Newf(perdurepb.Reason_REASON_NO_SUCH_STORE, "endpoint %s maps to store %s (id %d), no more to id %d", endpoint, t.store.Name, t.store.ID, store)
	}
	if t.hosted = s.leaderHere(t.cluster.ID); t.hosted == nil {
		return nil, t.notLeader()
	}
	if f := s.startLoads.Refuses(t.cluster); f != nil {
		return nil, f
	}
	if !t.hosted.defined() {
		return nil, fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "cluster %s has just begun, and server %s is giving it its stores; try again", t.cluster.Name, s.config.Name)
	}
	if f := t.arriving(context.Background()); f != nil {
		return nil, f
	}
	return t, nil
}

// notLeader returns the error that names the leader of the cluster, if this server
// knows it.
func (t *target) notLeader() *fault.Fault {
	leader := t.server.leader(t.cluster)
	if leader == nil {
		for _, h := range t.server.of(t.cluster.ID) {
			if errors.Is(h.err, cluster.ErrMayHaveForgotten) {
				return fault.Newf(perdurepb.Reason_REASON_MAY_HAVE_FORGOTTEN, "service %s of cluster %s takes no part, and server %s knows no leader: %v; ask another server", h.name, t.cluster.Name, t.server.config.Name, h.err)
			}
		}
		return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "cluster %s has no leader that server %s knows of; try again, or another server", t.cluster.Name, t.server.config.Name)
	}
	f := fault.Newf(perdurepb.Reason_REASON_NOT_LEADER, "server %s does not lead cluster %s; %s does", t.server.config.Name, t.cluster.Name, leader.Server)
	f.Leader = leader
	return f
}

// leader returns the address at which the leader of a cluster accepts clients. It
// returns nil if no replica on this server knows the leader.
func (s *Server) leader(c *catalog.ClusterView) *perdurepb.Leader {
	v := s.realm.view()
	for _, h := range s.of(c.ID) {
		if !h.running() {
			continue
		}
		if id, _ := h.group.Leader(); id != 0 {
			if srv, ok := v.ServerByID(id); ok && srv.Client != "" {
				return &perdurepb.Leader{Server: srv.Name, Address: srv.Client, Region: srv.Region}
			}
		}
	}
	return nil
}

// When a stream ends because this server does not lead, the server waits this long for
// the next leader and names it: otherwise the client would have to ask every server.
// After a handover there certainly is a next leader.
const (
	hintPatience     = 250 * time.Millisecond
	handOverPatience = time.Second
)

// pollEvery is how often a server looks at a group that sends no notification.
const pollEvery = 5 * time.Millisecond

// streamFault is fault for the error of a stream. It logs an error that is the server's.
func (t *target) streamFault(err error) error {
	f := fault.Of(err)
	switch f.Reason {
	case perdurepb.Reason_REASON_INTERNAL, perdurepb.Reason_REASON_CORRUPT:
		t.server.logger.Error("stream failed", "cluster", t.cluster.Name, "store", t.store.Name, "err", err)
	}
	return t.fault(f)
}

// fault gives an error its reason. It adds a leader hint if the client should go to the leader.
func (t *target) fault(err error) *fault.Fault {
	f := fault.Of(err)
	switch f.Reason {
	case perdurepb.Reason_REASON_NOT_LEADER, perdurepb.Reason_REASON_OUTCOME_UNKNOWN, perdurepb.Reason_REASON_STOPPING:
		if f.Leader == nil {
			copied := *f
			copied.Leader = t.server.nextLeader(t.cluster)
			return &copied
		}
	}
	return f
}

// nextLeader returns the leader of a cluster if another replica leads it, or soon will. While
// the durability changes, that replica may be on this server, too.
// The replica on this server learns of the new leader within a round trip of the
// election. It sends no notification, so nextLeader polls it every few milliseconds.
func (s *Server) nextLeader(c *catalog.ClusterView) *perdurepb.Leader {
	if len(c.Services) < 2 {
		return nil
	}
	patience := hintPatience
	if s.stopping() {
		patience = handOverPatience
	}
	for end := time.Now().Add(patience); ; {
		if l := s.leader(c); l != nil && (l.Server != s.config.Name || s.leaderHere(c.ID) != nil) {
			return l
		}
		if s.hasty.Load() || !time.Now().Before(end) {
			return nil
		}
		time.Sleep(pollEvery)
	}
}

// leaderHere returns the service on this server that leads a cluster, or nil.
func (s *Server) leaderHere(cluster uint64) *hosted {
	for _, h := range s.of(cluster) {
		if h.leads() {
			return h
		}
	}
	return nil
}

func (t *target) noconfirm() bool { return t.store.PublisherMode == realm.NoConfirm }

func (t *target) liveness() *liveness {
	return newLiveness(t.cluster.Tuning.ClientHeartbeat, t.cluster.Tuning.ClientTimeout)
}

// proposeTimeout bounds rare commands that a client waits for.
const proposeTimeout = 10 * time.Second

// propose replicates a rare command and returns its result. It returns an error if the
// result is not OK.
func (t *target) propose(ctx context.Context, command []byte) (store.Result, error) {
	r, err := propose(ctx, t.hosted.group, command)
	if err != nil {
		return r, err
	}
	if r.Code != store.OK {
		return r, fault.OfResult(r)
	}
	return r, nil
}

// propose replicates a command and waits for its result.
func propose[R any](ctx context.Context, g *cluster.Group[R], command []byte) (R, error) {
	o := proposeAll(ctx, g, [][]byte{command})[0]
	return o.result, o.err
}

// outcome is the result of a proposal, or its error.
type outcome[R any] struct {
	result R
	err    error
}

// proposeAll replicates commands together and waits for all results.
func proposeAll[R any](ctx context.Context, g *cluster.Group[R], commands [][]byte) []outcome[R] {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	outcomes := make([]outcome[R], len(commands))
	ended := make([]chan outcome[R], len(commands))
	for i, c := range commands {
		done := make(chan outcome[R], 1)
		ended[i] = done
		err := g.Propose(ctx, cluster.Proposal[R]{Command: c, Done: func(r R, err error) { done <- outcome[R]{r, err} }})
		if err != nil && ctx.Err() != nil {
			err = fault.Newf(perdurepb.Reason_REASON_OVERLOADED, "the queue of the cluster stayed full: %v; try later", err)
		}
		if err != nil {
			done <- outcome[R]{err: err}
		}
	}
	for i, done := range ended {
		select {
		case outcomes[i] = <-done:
		case <-ctx.Done():
			select {
			case outcomes[i] = <-done: // the result came all the same
			default:
				outcomes[i].err = fmt.Errorf("%w: %w", cluster.ErrUnknownOutcome, context.Cause(ctx))
			}
		}
	}
	return outcomes
}

// do runs f on the loop of the service's group. It returns an error instead if the target's store is
// in another part now, or is not here yet.
func (t *target) do(ctx context.Context, f func(*service.Service)) error {
	var absent *fault.Fault
	err := t.hosted.group.Do(ctx, func(cluster.Now) {
		if absent = t.absent(t.hosted.service); absent == nil {
			f(t.hosted.service)
		}
	})
	if err == nil && absent != nil {
		return absent
	}
	return err
}

// absent compares what the view says of the target's store with what the log says, in a turn of the
// group. It returns nil if the store is here, and also if the definition has deleted it.
func (t *target) absent(svc *service.Service) *fault.Fault {
	if t.store == nil {
		return nil
	}
	st, ok := svc.Store(t.store.ID)
	switch {
	case ok && st.Sealed() == 0:
		return nil
	case ok:
	case svc.Revision() < t.store.CreatedRevision && svc.Suspended():
		return fault.Newf(perdurepb.Reason_REASON_SUSPENDED, "store %s does not exist yet: %s", t.store.Name, suspendedText(t.cluster.Name))
	case svc.Revision() < t.store.CreatedRevision:
		return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "cluster %s does not have store %s yet; try again", t.cluster.Name, t.store.Name)
	case svc.Revision() > t.server.realm.view().Revision:
		return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "cluster %s has revision %d of the realm, and this server has not heard of it; ask another server", t.cluster.Name, svc.Revision())
	default:
		if _, now := storeNamed(t.server.realm.view(), t.store.Name); now == nil || now.MovedFrom == 0 {
			return nil
		}
	}
	return fault.Newf(perdurepb.Reason_REASON_NOT_LEADER, "store %s has moved from %s to another storage class; connect again", t.store.Name, t.cluster.Name)
}

func durabilityProto(d realm.Durability) perdurepb.Durability {
	switch d {
	case realm.Memory:
		return perdurepb.Durability_DURABILITY_MEMORY
	case realm.Async:
		return perdurepb.Durability_DURABILITY_ASYNC
	}
	return perdurepb.Durability_DURABILITY_SYNC
}

func kindOf(k realm.Kind) durable.Kind {
	switch k {
	case realm.Shared:
		return durable.KindShared
	case realm.LastValue:
		return durable.KindLastValue
	case realm.Map:
		return durable.KindMap
	}
	return durable.KindStandard
}

// subscriber describes an open subscription, for the list of clients.
type subscriber struct {
	durable string
	service *hosted
	id      uint64 // of the subscription
}

// of returns this server's services of a cluster.
func (s *Server) of(cluster uint64) []*hosted { return s.services.Load().byCluster[cluster] }

// find returns this server's service for a replica of a cluster, or nil. A service that
// changes its durability, or becomes a read replica, has two replicas here. Until the new one
// has joined the group, the old one does the work, and find returns it.
func (s *Server) find(cluster, replica uint64) *hosted {
	all := s.services.Load()
	h := all.find(cluster, replica)
	if h == nil || !h.late || h.joined() {
		return h
	}
	for _, other := range all.byCluster[cluster] {
		if other.name == h.name && other.votes() {
			return other
		}
	}
	return h
}

// all returns the services. The caller must not change the list.
func (s *Server) all() []*hosted { return s.services.Load().list }

// set replaces the services. Only the reconciler calls it.
func (s *Server) set(list []*hosted) { s.services.Store(newServices(list)) }

// at returns the service in a seat, or nil. Unlike find, it never returns the other replica of the same service.
func (s *Server) at(cluster, seat uint64) *hosted { return s.services.Load().find(cluster, seat) }

// newHosted returns a service of a cluster that does not run yet. id is the replica that has its seat.
func newHosted(c *catalog.ClusterView, s *catalog.ServiceView, id uint64) *hosted {
	return &hosted{
		cluster: c.ID, known: c, epoch: c.Epoch, tuning: c.Tuning,
		replica: s.ReplicaID, id: id, copy: copyID(c.ID, id), name: s.Name, late: s.Late, durability: s.Durability,
		progress: new(progress),
	}
}
