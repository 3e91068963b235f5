package client

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/message"
)

// A server of an earlier release refuses a later feature in its own words, which do not say that an upgrade
// would help. So after such a refusal, the client asks that server for its name.

// laterOnly stands before the matcher of a request that has rules or a reason. Servers up to 0.3.0 would ignore these, and
// do the wrong thing. They refuse such a matcher first.
const laterOnly = "+"

// refusesMark reports whether err is such a refusal.
func refusesMark(matcher string, err error) bool {
	rest, marked := strings.CutPrefix(matcher, laterOnly)
	if !marked || !errors.Is(fromStatus("", err), ErrInvalidMatcher) {
		return false
	}
	_, invalid := message.ParseMatcher(rest)
	return invalid == nil
}

// earlierServer returns words such as "server s3" if a server runs release 0.2.0 or one before it. It returns "" for
// a later one, and if the server does not say.
func earlierServer(ctx context.Context, admin perdurepb.AdminClient) string {
	ctx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	s, err := admin.Status(ctx, &perdurepb.StatusRequest{ProcessOnly: true})
	if err != nil || s.GetServer() == "" || s.GetNewestLevel() > 0 {
		return ""
	}
	return "server " + s.GetServer()
}

// namerOf returns a function that names a server of an earlier release, or returns otherwise.
func namerOf(ctx context.Context, admin perdurepb.AdminClient, otherwise string) func() string {
	return func() string { return cmp.Or(earlierServer(ctx, admin), otherwise) }
}

// namer is namerOf for an address.
func (r *router) namer(ctx context.Context, address string) func() string {
	return func() string {
		p, err := r.connected(ctx, address)
		if err != nil {
			return "server " + address
		}
		return namerOf(ctx, perdurepb.NewAdminClient(p), "server "+address)()
	}
}

// lacksCall is tooOld with ErrUnsupported and the name of the server. which says what that version lacks.
func lacksCall(err error, server func() string, which string) error {
	if status.Code(err) != codes.Unimplemented {
		return err
	}
	return refusal(ErrUnsupported, errTooOld, "%s runs an earlier version, which %s; upgrade all servers first", server(), which)
}

// withDefinition names a server of an earlier release that finds a definition invalid.
func (call adminCall[R]) withDefinition() adminCall[R] {
	return func(ctx context.Context, admin perdurepb.AdminClient) (R, error) {
		answer, err := call(ctx, admin)
		e, ok := errors.AsType[*Error](fromStatus("", err))
		if !ok || !e.Is(ErrRealmInvalid) {
			return answer, err
		}
		if server := earlierServer(ctx, admin); server != "" {
			e.Message += "; " + server + " runs an earlier version, so upgrade all servers first if the definition has later features"
		}
		return answer, e
	}
}

// refusingLostMoves refuses the plan of an earlier release that deletes a store instead of moving it.
func refusingLostMoves(call adminCall[*perdurepb.PlanRealmResponse]) adminCall[*perdurepb.PlanRealmResponse] {
	return func(ctx context.Context, admin perdurepb.AdminClient) (*perdurepb.PlanRealmResponse, error) {
		plan, err := call(ctx, admin)
		if store := recreatedStore(plan.GetChanges()); store != "" {
			return nil, refusal(ErrUnsupported, nil, "%s runs an earlier version, which would delete store %s instead of moving it to another cluster; "+
				"upgrade all servers first, or delete the store with one definition and create it with the next", namerOf(ctx, admin, "the server")(), store)
		}
		return plan, err
	}
}

// recreatedStore returns a store that the changes delete in a cluster that remains, and create in another one; or "".
func recreatedStore(changes []*perdurepb.Change) string {
	created, deleted := map[string]bool{}, map[string]bool{}
	for _, c := range changes {
		_, store, ok := strings.Cut(c.GetPath(), ".stores[")
		if ok && c.GetAction() == "create" {
			created[store] = true
		} else if !ok && c.GetAction() == "delete" {
			deleted[c.GetPath()] = true
		}
	}
	for _, c := range changes { // a store comes before its durables
		if cluster, store, _ := strings.Cut(c.GetPath(), ".stores["); c.GetAction() == "delete" && created[store] && !deleted[cluster] {
			return strings.TrimSuffix(store, "]")
		}
	}
	return ""
}
