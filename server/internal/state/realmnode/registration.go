package realmnode

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/perdure/perdure/realm/catalog"
)

// Registration returns what this server registers with the realm.
func (n *Node) Registration() catalog.Server {
	r := n.Self
	r.Ops, r.Core = reachable(r.Ops, r.Client), n.IsCore()
	return r
}

// reachable returns the address of a listener for others. If it listens on all addresses, they
// find it on the host at which clients find the server.
func reachable(listen, client string) string {
	at, err := netip.ParseAddrPort(listen)
	host, _, clientErr := net.SplitHostPort(client)
	if err != nil || clientErr != nil || !at.Addr().IsUnspecified() {
		return listen
	}
	return net.JoinHostPort(host, fmt.Sprint(at.Port()))
}

// register keeps this server's addresses in the realm up to date.
func (n *Node) register(ctx context.Context) {
	want := n.Registration()
	for {
		v, changed := n.Watch()
		// Before the realm is founded no ids are assigned: a server that registered
		// early would get an id that the core list gives to another.
		done := v == nil || !v.Founded
		if !done {
			if have, ok := v.Server(want.Name); ok {
				want.ID, want.Core = have.ID, have.Core
				if done = have == want; done {
					n.setServerID(have.ID)
				}
			}
		}
		if done {
			select {
			case <-ctx.Done():
				return
			case <-changed:
			}
			continue
		}
		r, err := n.Submit(ctx, catalog.Register{Server: want}.Encode(), true)
		switch {
		case ctx.Err() != nil:
			return
		case err != nil || r.Code != catalog.OK:
			n.logger.Warn("this server is not registered with the realm", "result", r.String(), "err", err)
		default:
			n.setServerID(r.ServerID)
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-time.After(time.Second):
		}
	}
}

// setServerID records the id that the realm assigned to this server.
func (n *Node) setServerID(id uint64) {
	if n.Process.ID.Swap(id) == id {
		return
	}
	n.Peers.Host.SetServer(id)
	if err := n.Peers.Transport.SetServer(id); err != nil {
		n.Process.Logger.Error("server id", "err", err)
	}
	if err := n.formation.numbered(id); err != nil {
		n.Process.Logger.Error("server id not saved", "err", err) // not fatal: the realm reports the id again
	}
	n.WakeReconciler.Send()
}
