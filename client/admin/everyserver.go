package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/internal/clienterr"
	"github.com/perdure/perdure/client/internal/route"
)

// ServerProblem says why a server did not answer a call that goes to all servers.
type ServerProblem struct {
	Server  string `json:"server"`
	Reason  string `json:"reason"` // as in [Error]
	Message string `json:"message"`
}

// namedServer is a server of the realm, with its address for clients.
type namedServer struct{ name, address string }

// everyServer lists the servers of the realm, also those that seem to be down. If only is not
// empty, it lists that server.
func (a *Client) everyServer(ctx context.Context, what, only string) ([]namedServer, error) {
	r, err := route.Ask(ctx, a.router, what, route.Reads, route.ListServers)
	if err != nil {
		return nil, err
	}
	var servers []namedServer
	var names []string
	for _, s := range r.Servers {
		if s.Client != "" {
			servers, names = append(servers, namedServer{s.Name, s.Client}), append(names, s.Name)
		}
	}
	if !slices.Contains(names, r.Server) { // it has not registered yet
		servers, names = append(servers, namedServer{r.Server, a.router.InOrder()[0]}), append(names, r.Server)
	}
	if only == "" {
		return servers, nil
	}
	if i := slices.Index(names, only); i >= 0 {
		return servers[i : i+1], nil
	}
	return nil, clienterr.Refusal(client.ErrInvalidArgument, nil, "the realm has no server %q; it has %s", only, strings.Join(names, ", "))
}

// namedAnswer is an answer that names its server.
type namedAnswer interface{ GetServer() string }

// askServer calls one server once.
func askServer[R namedAnswer](ctx context.Context, router *route.Router, s namedServer, timeout time.Duration, call route.Call[R]) (R, error) {
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	r, _, err := route.AskAt(limited, router, s.address, call)
	switch {
	case ctx.Err() != nil:
		err = ctx.Err()
	case errors.Is(err, context.DeadlineExceeded):
		err = clienterr.Refusal(client.ErrUnavailable, nil, "server %s does not answer within %v", s.address, timeout)
	case err == nil && r.GetServer() != s.name:
		err = clienterr.Refusal(client.ErrUnavailable, nil, "server %s answers at %s, which is the address of %s; correct --advertise-client",
			r.GetServer(), s.address, s.name)
	}
	return r, err
}

// askServers calls the servers at the same time. It returns the answers, and why the other servers
// gave none. It returns an error if no server answered.
func askServers[R namedAnswer](ctx context.Context, router *route.Router, what string, servers []namedServer, call func(namedServer) route.Call[R]) ([]R,
	[]ServerProblem, error) {
	all, errs := make([]R, len(servers)), make([]error, len(servers))
	var asking sync.WaitGroup
	for i, s := range servers {
		asking.Go(func() { all[i], errs[i] = askServer(ctx, router, s, route.StatusTimeout, call(s)) })
	}
	asking.Wait()
	var answers []R
	var why error
	problems := []ServerProblem{}
	for i, err := range errs {
		if err == nil {
			answers = append(answers, all[i])
			continue
		}
		problems = append(problems, serverProblem(servers[i].name, err))
		if why == nil || errors.Is(why, client.ErrUnavailable) { // a refusal says more
			why = err
		}
	}
	if len(answers) == 0 {
		return nil, nil, clienterr.During(why, "%s", what)
	}
	return answers, problems, nil
}

func serverProblem(server string, err error) ServerProblem {
	if e := (*client.Error)(nil); errors.As(err, &e) {
		return ServerProblem{server, e.Reason, e.Message}
	}
	return ServerProblem{server, "UNAVAILABLE", fmt.Sprint(err)}
}
