package messagecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/usertext"
	"github.com/perdure/perdure/realm"
)

// mostCompared bounds the durables among which a command looks for a similar name.
const mostCompared = 10_000

// definition returns the newest realm definition.
func definition(ctx context.Context, a *admin.Client) (*realm.Realm, error) {
	found, err := a.GetRealm(ctx, 0)
	if err != nil {
		return nil, err
	}
	return realm.ParseAccepted("the present definition", found.Document)
}

// endpointNamed returns an endpoint of the definition, or nil.
func endpointNamed(r *realm.Realm, name string) *realm.Endpoint {
	if i := slices.IndexFunc(r.Endpoints, func(e realm.Endpoint) bool { return e.Name == name }); i >= 0 {
		return &r.Endpoints[i]
	}
	return nil
}

// clusterOf returns the name of the cluster of a store. It needs no leader.
func clusterOf(ctx context.Context, c *client.Client, store string) (string, error) {
	r, err := definition(ctx, admin.New(c))
	if err != nil {
		return "", err
	}
	if cluster, s := r.Store(store); s != nil {
		return cluster.Name, nil
	}
	s, err := c.Admin().Store(ctx, store) // the server's error suggests a name
	if err != nil {
		return "", err
	}
	return s.Cluster, nil
}

// durableBehind describes the durable that a subscriber would get from an endpoint. It returns nil if it cannot tell,
// for example because the user may not read the realm.
func durableBehind(ctx context.Context, a *admin.Client, endpoint, durable, subscriber string) (*client.DurableInfo, error) {
	r, err := definition(ctx, a)
	if err != nil {
		return nil, unreachable(err)
	}
	e := endpointNamed(r, endpoint)
	if e == nil {
		return nil, nil
	}
	if subscriber != "" {
		durable = e.Subscribers[subscriber]
	} else {
		durable = cmp.Or(durable, e.DefaultDurable)
	}
	if !e.Reaches(durable) {
		return nil, nil
	}
	d, err := a.Durable(ctx, e.Store, durable)
	return d, unreachable(err)
}

// unreachable returns err if the client has waited for a leader in vain, and otherwise nil. A command that
// continued would wait as long again.
func unreachable(err error) error {
	if errors.Is(err, client.ErrNoLeader) || errors.Is(err, client.ErrUnavailable) {
		return err
	}
	return nil
}

// similarDurable returns another durable of an endpoint that the user may have meant, or "".
func similarDurable(ctx context.Context, c *client.Client, endpoint, name string) string {
	r, err := definition(ctx, admin.New(c))
	if err != nil {
		return ""
	}
	e := endpointNamed(r, endpoint)
	if e == nil {
		return ""
	}
	var names []string
	for d, err := range c.Admin().Durables(ctx, e.Store, "") {
		if err != nil || len(names) == mostCompared {
			break
		}
		if d.Name != name {
			names = append(names, d.Name)
		}
	}
	return usertext.Nearest(name, names)
}

// suggestDurable adds a similar name to an error that says that a durable does not exist. Servers suggest none to
// the clients of an endpoint, because these may not be allowed to know the names.
func suggestDurable(ctx context.Context, c *client.Client, endpoint, name string, err error) error {
	if name != "" && (errors.Is(err, client.ErrNoSuchDurable) || errors.Is(err, client.ErrNoTemplate)) {
		if near := similarDurable(ctx, c, endpoint, name); near != "" {
			return fmt.Errorf("%w; did you mean %q?", err, near)
		}
	}
	return err
}
