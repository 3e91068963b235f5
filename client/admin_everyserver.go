package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

// ServerProblem says why a server did not answer a call that goes to all servers.
type ServerProblem struct {
	Server  string `json:"server"`
	Reason  string `json:"reason"` // as in [Error]
	Message string `json:"message"`
}

// namedServer is a server of the realm, with its address for clients.
type namedServer struct{ name, address string }

// listServers is the call that asks a server for all servers of the realm.
func listServers(ctx context.Context, admin perdurepb.AdminClient) (*perdurepb.StatusResponse, error) {
	limited, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	r, err := admin.Status(limited, &perdurepb.StatusRequest{ProcessOnly: true})
	if status.Code(err) == codes.DeadlineExceeded {
		<-limited.Done() // gRPC and the server may notice the deadline before the context does
	}
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		err = status.Error(codes.Unavailable, "no answer in time") // so the next server is asked
	}
	return r, err
}

// everyServer lists the servers of the realm, also those that seem to be down. If only is not
// empty, it lists that server.
func (a *Admin) everyServer(ctx context.Context, what, only string) ([]namedServer, error) {
	r, err := ask(ctx, a.c.router, what, reads, listServers)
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
		servers, names = append(servers, namedServer{r.Server, a.c.router.inOrder()[0]}), append(names, r.Server)
	}
	if only == "" {
		return servers, nil
	}
	if i := slices.Index(names, only); i >= 0 {
		return servers[i : i+1], nil
	}
	return nil, refusal(ErrInvalidArgument, nil, "the realm has no server %q; it has %s", only, strings.Join(names, ", "))
}

// namedAnswer is an answer that names its server.
type namedAnswer interface{ GetServer() string }

// askServer calls one server once.
func askServer[R namedAnswer](ctx context.Context, router *router, s namedServer, timeout time.Duration, call adminCall[R]) (R, error) {
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	r, _, err := askAt(limited, router, s.address, call)
	switch {
	case ctx.Err() != nil:
		err = ctx.Err()
	case errors.Is(err, context.DeadlineExceeded):
		err = refusal(ErrUnavailable, nil, "server %s does not answer within %v", s.address, timeout)
	case err == nil && r.GetServer() != s.name:
		err = refusal(ErrUnavailable, nil, "server %s answers at %s, which is the address of %s; correct --advertise-client", r.GetServer(), s.address, s.name)
	}
	return r, err
}

// askServers calls the servers at the same time. It returns the answers, and why the other servers
// gave none. It returns an error if no server answered.
func askServers[R namedAnswer](ctx context.Context, router *router, what string, servers []namedServer, call func(namedServer) adminCall[R]) ([]R, []ServerProblem, error) {
	all, errs := make([]R, len(servers)), make([]error, len(servers))
	var asking sync.WaitGroup
	for i, s := range servers {
		asking.Go(func() { all[i], errs[i] = askServer(ctx, router, s, statusTimeout, call(s)) })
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
		if why == nil || errors.Is(why, ErrUnavailable) { // a refusal says more
			why = err
		}
	}
	if len(answers) == 0 {
		return nil, nil, during(why, "%s", what)
	}
	return answers, problems, nil
}

func serverProblem(server string, err error) ServerProblem {
	if e := (*Error)(nil); errors.As(err, &e) {
		return ServerProblem{server, e.Reason, e.Message}
	}
	return ServerProblem{server, "UNAVAILABLE", fmt.Sprint(err)}
}
