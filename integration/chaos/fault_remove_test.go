package chaos

import (
	"slices"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/realm"
)

// removeServer stops a server that the definition does not need, and lets the realm forget it. The server
// then starts again with its data, and joins as a new one.
var removeServer = fault{name: "remove-server", kind: operation, notOld: true, do: func(u *turn) error {
	c, err := u.cluster(u.call())
	if err != nil {
		return err
	}
	core, err := u.admin.CoreServers(u.call())
	if err != nil {
		return err
	}
	n := u.unused(c)
	if n == nil || slices.ContainsFunc(core.Servers, func(s client.CoreServer) bool { return s.Name == n.Name }) {
		return errNotNow
	}
	if !u.spare(n, realm.Async) { // it may still have a service that is leaving
		return errNotNow
	}
	u.cycle(func(n *harness.Node) {
		n.Stop()
		_, err = u.admin.RemoveServer(u.call(), n.Name)
	}, n)
	return err
}}
