package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/route"
)

// ClientInfo describes a client that publishes, subscribes, takes or browses.
type ClientInfo struct {
	// ID identifies the client as long as it is open. It is empty if the client does not say it.
	ID      string         `json:"id"`
	Name    string         `json:"name"` // as WithName gave it
	User    string         `json:"user,omitempty"`
	Address string         `json:"address"`
	Servers []string       `json:"servers"` // that it uses
	Since   string         `json:"since"`
	Unacked uint64         `json:"unacked"` // messages that it holds
	Streams []ClientStream `json:"streams"`
	// LastCall and Leases are those of all its takes.
	LastCall string `json:"last_call,omitempty"`
	Leases   uint64 `json:"leases,omitempty"`
	// Gateway says that it calls through a gateway, such as the data API. DisconnectClient does not reach it.
	Gateway bool `json:"gateway,omitempty"`
}

// ClientStream is what a client does with an endpoint.
type ClientStream struct {
	What     string `json:"what"` // publish, subscribe, take, browse, group or lock
	Endpoint string `json:"endpoint"`
	Store    string `json:"store"`
	Durable  string `json:"durable,omitempty"`
	Unacked  uint64 `json:"unacked"`
	Count    uint64 `json:"count"` // how many such streams it has
	// A take has these, as in SubscriberInfo.
	State    string `json:"state,omitempty"`
	LastCall string `json:"last_call,omitempty"`
	Leases   uint64 `json:"leases,omitempty"`
}

func clientID(process uint64) string {
	if process == 0 {
		return ""
	}
	return fmt.Sprintf("%016x", process)
}

// Clients lists the clients of all servers, by name. Servers that are down have none. If another server does
// not answer, Clients returns the list of the others beside the error.
func (a *Admin) Clients(ctx context.Context) ([]ClientInfo, error) {
	answers, err := route.EachServer(ctx, a.c.router, "list clients", route.RPC(perdurepb.AdminClient.ListClients, &perdurepb.ListClientsRequest{}))
	var list []ClientInfo
	at := map[uint64]int{} // by process
	for _, r := range answers {
		if r.More > 0 {
			err = errors.Join(err, fmt.Errorf("server %s has %d more clients, which it does not list", r.Server, r.More))
		}
		for _, c := range r.Clients {
			i, known := at[c.Process]
			if !known || c.Process == 0 {
				i = len(list)
				at[c.Process] = i
				list = append(list, ClientInfo{ID: clientID(c.Process), Name: c.Name, User: c.User, Address: c.Address, Since: c.Since, Gateway: c.Gateway})
			}
			o := &list[i]
			o.Servers, o.Since = append(o.Servers, r.Server), min(o.Since, c.Since)
			for _, s := range c.Streams {
				o.Unacked, o.Leases, o.LastCall = o.Unacked+s.Unacked, o.Leases+s.Leases, max(o.LastCall, s.LastCall)
				o.Streams = append(o.Streams, ClientStream{
					What: s.What, Endpoint: s.Endpoint, Store: s.Store, Durable: s.Durable, Unacked: s.Unacked, Count: s.Count,
					State: s.State, LastCall: s.LastCall, Leases: s.Leases,
				})
			}
		}
	}
	slices.SortStableFunc(list, func(a, b ClientInfo) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.Since, b.Since), strings.Compare(a.ID, b.ID))
	})
	return list, err
}
