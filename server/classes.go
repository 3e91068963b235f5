package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/store"
)

// A cluster whose stores have several storage classes consists of parts, each a group of its own:
// see realm.Realm.Split. A request that names the cluster concerns all of them. The leader of the
// first part asks the leaders of the others. A request can also name a part: main/async, and main/sync
// for the first one.

// wholeName returns the name of the cluster in the definition that a request names, in whole or in
// part.
func wholeName(v *catalog.View, name string) string {
	if c := clusterOrPart(v, name); c != nil {
		return c.Defined()
	}
	return name
}

// clusterOrPart finds a cluster, also if the name is that of its first part.
func clusterOrPart(v *catalog.View, name string) *catalog.ClusterView {
	if v == nil {
		return nil
	}
	if c := v.Cluster(name); c != nil {
		return c
	}
	if at := strings.LastIndexByte(name, '/'); at > 0 {
		// While the durability changes, the status shows the weaker one.
		if parts := v.Parts(name[:at]); len(parts) > 1 && (name == firstPart(v, parts[0]) || name == realm.PartName(parts[0].Name, parts[0].Durability)) {
			return parts[0]
		}
	}
	return nil
}

// firstPart returns the name with which requests name only the first part of a cluster.
func firstPart(v *catalog.View, c *catalog.ClusterView) string {
	return realm.PartName(c.Name, v.Realm.Cluster(c.Name).Durability)
}

// otherParts returns the names of the other parts of a cluster, if a request names all of it.
func otherParts(v *catalog.View, cluster string) (names []string) {
	if v != nil {
		for _, c := range v.Parts(cluster) {
			if c.Name != cluster {
				names = append(names, c.Name)
			}
		}
	}
	return names
}

// eachPart begins to call do for several parts at a time. wait returns the error of one that
// failed, when all have ended.
func (s *Server) eachPart(names []string, do func(i int, name string) error) (wait func() error) {
	errs := make([]error, len(names))
	var wg sync.WaitGroup
	for i, name := range names {
		wg.Add(1)
		s.spawn(func() {
			defer wg.Done()
			errs[i] = fault.ErrPanicked
			errs[i] = do(i, name)
		})
	}
	return func() error {
		wg.Wait()
		for i, err := range errs {
			if err != nil {
				f := *fault.Of(err)
				f.Text, f.Leader = fmt.Sprintf("%s: %s", names[i], f.Text), nil // a hint would concern another part
				return &f
			}
		}
		return nil
	}
}

const (
	// partPatience is how long a request waits for a leader of another part.
	partPatience = 3 * time.Second
	partRetry    = 50 * time.Millisecond
)

// atLeader makes a request to the leader of a part, on behalf of the client whose call has ctx. here
// serves the request on this server, and there sends it to another one.
func atLeader[M, R any](ctx context.Context, s *Server, request M, here func(context.Context, M) (R, error), there func(perdurepb.AdminClient, context.Context, M, ...grpc.CallOption) (R, error)) (r R, err error) {
	for end := time.Now().Add(partPatience); ; {
		r, err = here(ctx, request)
		for range 2 { // the server that is asked may know a newer leader
			f := (*fault.Fault)(nil)
			if !errors.As(err, &f) || f.Leader == nil || f.Leader.GetServer() == s.config.Name {
				break
			}
			srv, ok := s.realm.view().Server(f.Leader.GetServer())
			if !ok {
				break
			}
			r, err = atServer(ctx, s, srv, request, there)
		}
		if err == nil {
			return r, nil
		}
		switch fault.Of(err).Reason {
		case perdurepb.Reason_REASON_NOT_LEADER, perdurepb.Reason_REASON_NO_LEADER, perdurepb.Reason_REASON_STOPPING:
		default:
			return r, err
		}
		if time.Now().After(end) {
			return r, fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "%s", fault.Of(err).Text)
		}
		if !pause(ctx, partRetry) {
			return r, context.Cause(ctx)
		}
	}
}

func atServer[M, R any](ctx context.Context, s *Server, srv catalog.Server, request M, there func(perdurepb.AdminClient, context.Context, M, ...grpc.CallOption) (R, error)) (r R, err error) {
	conn, err := s.relay.conn(srv)
	if err != nil {
		return r, fault.Newf(perdurepb.Reason_REASON_STOPPING, "%v", err)
	}
	ctx, err = s.onBehalf(ctx)
	if err != nil {
		return r, err
	}
	r, err = there(perdurepb.NewAdminClient(conn), ctx, request)
	return r, received(err)
}

// received returns the fault that another server has returned.
func received(err error) error {
	if err == nil {
		return nil
	}
	for _, d := range status.Convert(err).Details() {
		if e, ok := d.(*perdurepb.Error); ok {
			return &fault.Fault{Reason: e.GetReason(), Text: e.GetMessage(), Leader: e.GetLeader()}
		}
	}
	return fault.Newf(perdurepb.Reason_REASON_NO_LEADER, "the server that leads does not answer: %v", err)
}

// onePart returns the part of a cluster that a request for a state file means. A file has the
// state of one part.
func (s *Server) onePart(cluster string, stores []string) (string, error) {
	others := otherParts(s.realm.view(), cluster)
	if len(others) == 0 {
		return cluster, nil
	}
	v := s.realm.view()
	parts := v.Parts(cluster)
	names := append([]string{firstPart(v, parts[0])}, others...)
	for i, c := range parts {
		if len(stores) > 0 && !slices.ContainsFunc(stores, func(name string) bool { return c.StoreByName(name) == nil }) {
			return names[i], nil
		}
	}
	return "", fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "the stores of cluster %s have several storage classes, and each class has its own state; name one: %s", cluster, strings.Join(names, ", "))
}

// beginsSuspended suspends a new part before it gets its stores, if the rest of its cluster is suspended.
// It returns false if that has failed.
func (r *reconciler) beginsSuspended(ctx context.Context, h *hosted, v *catalog.View, c *catalog.ClusterView) bool {
	if c.PartOf == "" || c.Epoch > 0 {
		return true
	}
	for _, st := range r.server.askLeaders(ctx, v, func(other *catalog.ClusterView) bool { return other.Name == c.PartOf }) {
		if st.Suspended {
			result, err := propose(ctx, h.group, store.AppendSuspend(nil, int64(c.Tuning.SuspendGrace)))
			return err == nil && result.Code == store.OK
		}
	}
	return true
}
