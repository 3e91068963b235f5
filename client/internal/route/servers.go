package route

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client/internal/clienterr"
)

// ListServers is the call that asks a server for all servers of the realm.
func ListServers(ctx context.Context, admin perdurepb.AdminClient) (*perdurepb.StatusResponse, error) {
	limited, cancel := context.WithTimeout(ctx, StatusTimeout)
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

// EachServer calls every server that is up, and returns the answers in the order of the servers' ids.
func EachServer[R any](ctx context.Context, r *Router, what string, call Call[R]) ([]R, error) {
	first, err := Ask(ctx, r, what, Reads, ListServers)
	if err != nil {
		return nil, err
	}
	servers := slices.DeleteFunc(first.Servers, func(s *perdurepb.ServerStatus) bool { return !s.Up || s.Client == "" })
	answers, errs := make([]R, len(servers)), make([]error, len(servers))
	var wg sync.WaitGroup
	for i, s := range servers {
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, StatusTimeout)
			defer cancel()
			answers[i], _, errs[i] = AskAt(ctx, r, s.Client, call)
			if errs[i] != nil {
				errs[i] = clienterr.During(errs[i], "%s at server %s", what, s.Name)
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

// StatusTimeout is how long Status waits for a single server.
const StatusTimeout = 2 * time.Second
