package route

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/amqp/storename"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/access"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/datadir"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/base/process"
	"github.com/perdure/perdure/server/internal/base/submit"
	"github.com/perdure/perdure/server/internal/state/hosted"
	"github.com/perdure/perdure/server/internal/state/realmnode"
	"github.com/perdure/perdure/server/states"
)

// Options are what a Finder needs.
type Options struct {
	Process    *process.Process
	Engines    *datadir.Engines
	Peers      *peers.Peers
	Realm      *realmnode.Node
	Services   *hosted.Table
	StartLoads *states.StartLoads
}

// Finder finds targets. Its methods may be called concurrently.
type Finder struct {
	Options
	polling atomic.Int64 // callers in NextLeader
}

// New returns a Finder.
func New(o Options) *Finder { return &Finder{Options: o} }

// Resolve finds an endpoint and what it maps to. If the realm has permissions, its error suggests
// no other endpoint.
func (fd *Finder) Resolve(endpoint string) (*Target, error) {
	return fd.ResolveFor(access.Principal{}, endpoint)
}

// defined returns the newest view, if it has a definition.
func (fd *Finder) defined() (*catalog.View, error) {
	if err := fd.Realm.Forming(); err != nil {
		return nil, err
	}
	v := fd.Realm.View()
	if v.Revision == 0 {
		// Clients retry this error: newly formed servers have no endpoints until the
		// operator applies a definition.
		return nil, fault.Newf(perdurepb.Reason_REASON_REALM_FORMING, "there is no realm definition yet; apply one with perdure realm apply FILE")
	}
	return v, nil
}

// ResolveFor is resolve with an error that suggests an endpoint which a client may use.
func (fd *Finder) ResolveFor(who access.Principal, endpoint string) (*Target, error) {
	v, err := fd.defined()
	if err != nil {
		return nil, err
	}
	e, ok := v.Endpoints[endpoint]
	if !ok {
		if err := message.ValidName(endpoint); err != nil {
			return nil, fmt.Errorf("endpoint: %w", err)
		}
		return nil, fault.Newf(perdurepb.Reason_REASON_NO_SUCH_ENDPOINT, "no endpoint %q in realm %s revision %v%s",
			endpoint, v.Realm.Name, usertext.Revision(v.Revision), suggestEndpoint(v, who, endpoint))
	}
	c, st := v.Store(e.StoreID)
	if st == nil {
		return nil, fault.Newf(perdurepb.Reason_REASON_NO_SUCH_STORE, "endpoint %s maps to store %s, which does not exist", endpoint, e.Store)
	}
	return &Target{Endpoint: &e, Cluster: c, Store: st, finder: fd}, nil
}

// knowsEndpoint are the permissions of which each lets a user know the name of an endpoint.
var knowsEndpoint = []realm.Permission{realm.MayPublish, realm.MaySubscribe, realm.MayCreateDurables, realm.MayBrowse, realm.MayReadRealm}

// knows reports whether a user may know an endpoint.
func knows(r *realm.Realm, who access.Principal, e *realm.Endpoint) bool {
	on := realm.Object{Endpoint: e.Name, Store: e.Store}
	return slices.ContainsFunc(knowsEndpoint, func(p realm.Permission) bool { return r.Security.Allows(who.Subject, p, on) })
}

// suggestEndpoint returns advice for the name of an endpoint that does not exist. It reveals only what the user may know.
func suggestEndpoint(v *catalog.View, who access.Principal, endpoint string) string {
	if _, s := v.Realm.Store(endpoint); s != nil && v.Realm.Security.Allows(who.Subject, realm.MayReadRealm, realm.Object{}) {
		return "; a store has that name: perdure store show lists its endpoints, and perdure deadletter ls its dead letters"
	}
	var names []string
	for _, e := range v.Realm.Endpoints {
		if knows(v.Realm, who, &e) {
			names = append(names, e.Name)
		}
	}
	if near := fault.Suggest(endpoint, storename.Outer(names)); near != "" {
		return near
	}
	if e, err := endpointOf(v.Realm, who, []string{endpoint}); err == nil {
		return fmt.Sprintf("; it is a subject of endpoint %q: name that endpoint, or give the name as a subject, as with --subject", e.Name)
	}
	return ""
}

// StreamTarget resolves an endpoint for a stream. Only the leader of the store's cluster
// serves it.
func (fd *Finder) StreamTarget(endpoint string, store uint64) (*Target, error) {
	if fd.Process.Stopping() {
		return nil, fault.Newf(perdurepb.Reason_REASON_STOPPING, "server %s is stopping; reconnect to another", fd.Process.Name)
	}
	t, err := fd.Resolve(endpoint)
	if err != nil {
		return nil, err
	}
	// A store gets a higher id with each move. Its sessions tell whether it is the one that the client knew.
	if moved := t.Store.MovedFrom != 0 && store < t.Store.ID; store != 0 && store != t.Store.ID && !moved {
		return nil, fault.Newf(perdurepb.Reason_REASON_NO_SUCH_STORE, "endpoint %s maps to store %s (id %d), no more to id %d", endpoint, t.Store.Name, t.Store.ID, store)
	}
	return fd.ready(t)
}

// ready completes a target with the service that leads its cluster, if that is here and may use the store.
func (fd *Finder) ready(t *Target) (*Target, error) {
	if f := cmp.Or(fd.hung(t.Cluster), t.Held()); f != nil {
		return nil, f
	}
	if t.Service = fd.Services.LeaderHere(t.Cluster.ID); t.Service == nil {
		return nil, t.NotLeader()
	}
	if t.Service.Yields(t.Cluster) {
		return nil, fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "service %s of cluster %s has weight 0, and is handing the leadership to another; try again", t.Service.Name, t.Cluster.Name)
	}
	if f := fd.StartLoads.Refuses(t.Cluster); f != nil {
		return nil, f
	}
	if !t.Service.Defined() {
		return nil, fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "cluster %s has just begun, and server %s is giving it its stores; try again", t.Cluster.Name, fd.Process.Name)
	}
	if f := t.rising(); f != nil {
		return nil, f
	}
	if f := t.Arriving(context.Background()); f != nil {
		return nil, f
	}
	return t, nil
}

// ReadTarget resolves an endpoint, and finds a service on this server that has the store's data.
func (fd *Finder) ReadTarget(endpoint string) (*Target, error) {
	if fd.Process.Stopping() {
		return nil, fd.Process.StoppingFault()
	}
	t, err := fd.Resolve(endpoint)
	if err != nil {
		return nil, err
	}
	if t.Cluster.StateHash != "" {
		return nil, fault.Newf(perdurepb.Reason_REASON_SUSPENDED, "cluster %s was formed again, and is loading its saved messages", t.Cluster.Name)
	}
	if f := fd.hung(t.Cluster); f != nil {
		return nil, f
	}
	for _, h := range fd.Services.Of(t.Cluster.ID) {
		// While the durability changes, the cluster has two replicas here.
		if h.Running() && !h.Yields(t.Cluster) && (t.Service == nil || h.Joined() && !t.Service.Joined()) {
			t.Service = h
		}
	}
	if t.Service == nil {
		f := fault.Newf(perdurepb.Reason_REASON_NOT_LEADER, "no service of cluster %s runs on server %s, or it has weight 0; ask another server", t.Cluster.Name, fd.Process.Name)
		f.Leader = cmp.Or(fd.Leader(t.Cluster), fd.elsewhere(t.Cluster))
		return nil, f
	}
	if f := t.Arriving(context.Background()); f != nil {
		return nil, f
	}
	if t.Service.Group.Leads() {
		if f := fd.StartLoads.Refuses(t.Cluster); f != nil {
			return nil, f
		}
	}
	return t, nil
}

// FreshTarget finds the service that reads keys. Without staleness that is the leader. When this
// returns, the service has everything that was confirmed before, or as much as stale allows.
func (fd *Finder) FreshTarget(ctx context.Context, endpoint string, staleMillis uint64) (*Target, error) {
	if staleMillis > 0 {
		t, err := fd.ReadTarget(endpoint)
		if err != nil {
			return nil, err
		}
		return t, fd.AwaitFresh(ctx, t, time.Duration(min(staleMillis, MaxStaleMs))*time.Millisecond)
	}
	t, err := fd.StreamTarget(endpoint, 0)
	if err != nil {
		return nil, err
	}
	t.call = true
	return t, t.Confirm(ctx)
}

// MaxStaleMs is a hundred years.
const MaxStaleMs = 100 * 365 * 24 * 3600 * 1000

// AwaitFresh waits until the service has every message that was confirmed before the call, or
// at least those that were confirmed earlier than stale says.
//
// A majority must agree on the first, so no clock matters. Without a leader, the service counts
// as stale since it last heard one.
func (fd *Finder) AwaitFresh(ctx context.Context, t *Target, stale time.Duration) error {
	g := t.Service.Group
	if g.Confirmed(stale) {
		return nil
	}
	if leader, _ := g.Leader(); leader != 0 || stale == 0 {
		waiting, cancel := context.WithTimeout(ctx, submit.ConfirmTimeout)
		defer cancel()
		err := g.Confirm(waiting)
		if err == nil || !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			return err
		}
	}
	if f := t.Held(); f != nil && stale == 0 {
		return f
	}
	if stale == 0 {
		return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "service %s on server %s cannot tell whether it has all messages of cluster %s: the leader does not answer, or is ahead; ask another server, or allow staleness", t.Service.Name, fd.Process.Name, t.Cluster.Name)
	}
	age, known := g.Contact(ctx)
	if err := g.Do(ctx, func(now cluster.Now) {
		// Everything that was confirmed before the last applied entry is here. A stamp in the future is of a wrong clock.
		if at, _ := t.Service.Core.Time(); at != 0 && at < now.Wall+int64(time.Second) && (!known || now.Wall-at < int64(age)) {
			age, known = time.Duration(max(0, now.Wall-at)), true
		}
	}); err != nil {
		return err
	}
	if known && age <= stale {
		return nil
	}
	since := "since it has started"
	if known {
		since = fmt.Sprintf("for %v", age.Round(time.Millisecond))
	}
	return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "service %s on server %s was not in touch with the leader of cluster %s %s, and at most %v is allowed; ask another server, or allow more staleness", t.Service.Name, fd.Process.Name, t.Cluster.Name, since, stale)
}

// ClusterTarget finds a cluster that this server leads. The target has neither endpoint
// nor store.
func (fd *Finder) ClusterTarget(name string) (*Target, error) {
	c, err := fd.ClusterNamed(name)
	if err != nil {
		return nil, err
	}
	if f := fd.hung(c); f != nil {
		return nil, f
	}
	t := fd.TargetOf(c, fd.Services.LeaderHere(c.ID))
	t.call = true
	if t.Service != nil {
		if f := t.rising(); f != nil {
			return nil, cmp.Or(t.Held(), f)
		}
		return t, nil
	}
	if f := t.Held(); f != nil { // it was elected, and cannot commit its first entry
		return nil, f
	}
	return nil, t.NotLeader()
}

// ClusterNamed finds a cluster in the realm.
func (fd *Finder) ClusterNamed(name string) (*catalog.ClusterView, error) {
	if fd.Process.Stopping() {
		return nil, fd.Process.StoppingFault()
	}
	if err := fd.Realm.Forming(); err != nil {
		return nil, err
	}
	v := fd.Realm.View()
	c := v.ClusterOrPart(name)
	if c == nil {
		names := make([]string, len(v.Clusters))
		for i := range v.Clusters {
			names[i] = v.Clusters[i].Name
		}
		return nil, fault.Newf(perdurepb.Reason_REASON_NO_SUCH_CLUSTER, "no cluster %q in the realm's revision %v%s",
			name, usertext.Revision(v.Revision), fault.Suggest(name, names))
	}
	return c, nil
}

// StoreTarget finds a store whose cluster this server leads, as a majority has just confirmed. The
// cluster may be empty.
func (fd *Finder) StoreTarget(ctx context.Context, cluster, name string) (*Target, error) {
	if err := fd.Realm.Forming(); err != nil {
		return nil, err
	}
	v := fd.Realm.View()
	c, _ := v.StoreNamed(name)
	if c == nil || cluster != "" && cluster != c.Name {
		return nil, noStore(v, cluster, name)
	}
	t, err := fd.ClusterTarget(c.Name)
	if err != nil {
		return nil, err
	}
	if t.Store = t.Cluster.StoreByName(name); t.Store == nil {
		return nil, noStore(v, cluster, name) // it was deleted a moment ago
	}
	if err := t.Confirm(ctx); err != nil {
		return nil, err
	}
	if t.Cluster.StateHash != "" {
		return nil, fault.Newf(perdurepb.Reason_REASON_SUSPENDED, "cluster %s was formed again, and is loading its saved messages", t.Cluster.Name)
	}
	if f := t.Arriving(ctx); f != nil {
		return nil, f
	}
	return t, nil
}

func noStore(v *catalog.View, cluster, name string) *fault.Fault {
	if e, ok := v.Endpoints[name]; ok && cluster == "" {
		return fault.Newf(perdurepb.Reason_REASON_NO_SUCH_STORE, "no store %q in the realm's revision %v; the endpoint %s leads to store %s",
			name, usertext.Revision(v.Revision), name, e.Store)
	}
	var names []string
	for _, c := range v.Clusters {
		for _, s := range c.Stores {
			if cluster == "" || cluster == c.Name {
				names = append(names, s.Name)
			}
		}
	}
	of := "the realm"
	if cluster != "" {
		of = "cluster " + cluster
	}
	return fault.Newf(perdurepb.Reason_REASON_NO_SUCH_STORE, "%s has no store %q in revision %v%s",
		of, name, usertext.Revision(v.Revision), fault.Suggest(name, storename.Outer(names)))
}
