package chaos

import (
	"context"
	"errors"
	"slices"

	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/realm"
)

// removeServer stops a server that the definition does not need, and lets the realm forget it. The server
// then starts again with its data, and joins as a new one.
var removeServer = fault{name: "remove-server", kind: operation, do: func(u *turn) error {
	c, err := u.cluster(u.call())
	if err != nil {
		return err
	}
	core, err := u.admin.CoreServers(u.call())
	if err != nil {
		return err
	}
	n := u.unused(c)
	if n == nil {
		return errNotNow
	}
	isCore := slices.ContainsFunc(core.Servers, func(s admin.CoreServer) bool { return s.Name == n.Name })
	if isCore && !u.rehearsal {
		return errNotNow
	}
	if isCore { // a site has only one unused server, so a rehearsal cannot wait for another
		others := slices.DeleteFunc(names(u.fleet.Nodes), func(name string) bool { return name == n.Name || !u.together(name, n.Name) })
		if _, err := u.admin.ChangeCoreServers(u.call(), others); err != nil {
			return err
		}
	}
	if !u.spare(n, realm.Async) { // it may still have a service that is leaving
		return errNotNow
	}
	err = u.listInSite(u.call(), n, false)
	if err == nil {
		u.cycle(func(n *harness.Node) {
			n.Stop()
			_, err = u.admin.RemoveServer(u.call(), n.Name)
		}, n)
	}
	return errors.Join(err, u.await(func(ctx context.Context) error { return u.listInSite(ctx, n, true) }))
}}

// listInSite adds a server to the definition of its site, or takes it out. The realm forgets no server that a site lists.
func (u *turn) listInSite(ctx context.Context, n *harness.Node, listed bool) error {
	if u.sites == "" {
		return nil
	}
	return editRealm(ctx, u.admin, func(def *realm.Realm) error {
		at := slices.IndexFunc(def.Sites, func(s realm.Location) bool { return slices.Contains(u.site(s.Name).servers, n) })
		home := &def.Sites[at]
		home.Servers = slices.DeleteFunc(home.Servers, func(name string) bool { return name == n.Name })
		if listed {
			home.Servers = append(home.Servers, n.Name)
		} else if slices.Contains(home.Core, n.Name) {
			home.Core = home.Servers
		}
		return nil
	})
}
