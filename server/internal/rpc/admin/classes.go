package admin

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
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
	"github.com/perdure/perdure/server/internal/base/guard"
	"github.com/perdure/perdure/server/internal/base/process"
)

// A cluster whose stores have several storage classes consists of parts, each a group of its own:
// see realm.Realm.Split. A request that names the cluster concerns all of them. The leader of the
// first part asks the leaders of the others. A request can also name a part: main/async, and main/sync
// for the first one.

// eachPart begins to call do for several parts at a time. wait returns the error of one that
// failed, when all have ended.
func (adm *Admin) eachPart(names []string, do func(i int, name string) error) (wait func() error) {
	errs := make([]error, len(names))
	var wg sync.WaitGroup
	for i, name := range names {
		wg.Add(1)
		adm.Process.Spawn(func() {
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
	// partTimeout is how long a request waits for a leader of another part.
	partTimeout = 3 * time.Second
	partRetry   = 50 * time.Millisecond
)

// atLeader makes a request to the leader of a part, on behalf of the client whose call has ctx. here
// serves the request on this server, and there sends it to another one.
func atLeader[M, R any](ctx context.Context, adm *Admin, request M, here func(context.Context, M) (R, error), there func(perdurepb.AdminClient, context.Context, M, ...grpc.CallOption) (R, error)) (r R, err error) {
	for end := time.Now().Add(partTimeout); ; {
		r, err = here(ctx, request)
		for range 2 { // the server that is asked may know a newer leader
			f := (*fault.Fault)(nil)
			if !errors.As(err, &f) || f.Leader == nil || f.Leader.GetServer() == adm.Process.Name {
				break
			}
			srv, ok := adm.Realm.View().Server(f.Leader.GetServer())
			if !ok {
				break
			}
			r, err = atServer(ctx, adm, srv, request, there)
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
		if !process.Pause(ctx, partRetry) {
			return r, context.Cause(ctx)
		}
	}
}

func atServer[M, R any](ctx context.Context, adm *Admin, srv catalog.Server, request M, there func(perdurepb.AdminClient, context.Context, M, ...grpc.CallOption) (R, error)) (r R, err error) {
	conn, err := adm.Relay.Conn(srv)
	if err != nil {
		return r, fault.Newf(perdurepb.Reason_REASON_STOPPING, "%v", err)
	}
	ctx, err = guard.OnBehalf(ctx)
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
func (adm *Admin) onePart(cluster string, stores []string) (string, error) {
	others := adm.Realm.View().OtherParts(cluster)
	if len(others) == 0 {
		return cluster, nil
	}
	v := adm.Realm.View()
	parts := v.Parts(cluster)
	names := append([]string{v.FirstPart(parts[0])}, others...)
	for i, c := range parts {
		if len(stores) > 0 && !slices.ContainsFunc(stores, func(name string) bool { return c.StoreByName(name) == nil }) {
			return names[i], nil
		}
	}
	return "", fault.Newf(perdurepb.Reason_REASON_INVALID_ARGUMENT, "the stores of cluster %s have several storage classes, and each class has its own state; name one: %s", cluster, strings.Join(names, ", "))
}

// LeadCluster implements perdurepb.AdminServer.
func (adm *Admin) LeadCluster(ctx context.Context, m *perdurepb.LeadClusterRequest) (*perdurepb.LeadClusterResponse, error) {
	r, err := adm.Leaders.Lead(ctx, m)
	if err != nil {
		return nil, err
	}
	if err := adm.eachPart(adm.Realm.View().OtherParts(m.GetCluster()), func(_ int, part string) error {
		_, err := atLeader(ctx, adm, &perdurepb.LeadClusterRequest{Cluster: part, Service: m.GetService()}, adm.Leaders.Lead, perdurepb.AdminClient.LeadCluster)
		return err
	})(); err != nil {
		return nil, err
	}
	return r, nil
}
