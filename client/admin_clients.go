package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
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
	answers, err := eachServer(ctx, a, "list clients", rpc(perdurepb.AdminClient.ListClients, &perdurepb.ListClientsRequest{}))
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

// DisconnectClient ends all streams of a client, which it names by ID or name, and returns how many there were.
// The client sees ErrDisconnected, and continues at once as after every lost connection. With keepOut,
// the servers refuse it for that time. They do not remember that after a restart.
func (a *Admin) DisconnectClient(ctx context.Context, client string, keepOut time.Duration) (streams uint64, err error) {
	if keepOut < 0 {
		return 0, refusal(ErrInvalidArgument, nil, "keep out for %v: it cannot be negative", keepOut)
	}
	answers, err := eachServer(ctx, a, "disconnect client",
		rpc(perdurepb.AdminClient.DisconnectClient, &perdurepb.DisconnectClientRequest{Client: client, RefuseMs: uint64(keepOut.Milliseconds())}))
	for _, r := range answers {
		streams += r.Streams
	}
	return streams, err
}

// eachServer calls every server that is up, and returns the answers in the order of the servers' ids.
func eachServer[R any](ctx context.Context, a *Admin, what string, call adminCall[R]) ([]R, error) {
	first, err := ask(ctx, a.c.router, what, reads, listServers)
	if err != nil {
		return nil, err
	}
	servers := slices.DeleteFunc(first.Servers, func(s *perdurepb.ServerStatus) bool { return !s.Up || s.Client == "" })
	answers, errs := make([]R, len(servers)), make([]error, len(servers))
	var wg sync.WaitGroup
	for i, s := range servers {
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, statusTimeout)
			defer cancel()
			answers[i], _, errs[i] = askAt(ctx, a.c.router, s.Client, call)
			if errs[i] != nil {
				errs[i] = during(errs[i], "%s at server %s", what, s.Name)
			}
		})
	}
	wg.Wait()
	var out []R
	for i := range answers {
		if errs[i] == nil {
			out = append(out, answers[i])
		}
	}
	return out, errors.Join(errs...)
}
