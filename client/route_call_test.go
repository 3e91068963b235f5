package client_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
)

// A call that no server knows ends with ErrUnsupported.
func TestCallsThatNoServerKnows(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.connect()
		defer closeAll(t, c)
		ctx, a := t.Context(), admin.New(c)
		_, err := a.Stats(ctx, client.StatsRequest{})
		check(t, "stats", err, client.ErrUnsupported)
		_, err = a.RemoveServer(ctx, "s4")
		check(t, "remove server", err, client.ErrUnsupported)
		_, err = a.Users(ctx)
		check(t, "users", err, client.ErrUnsupported)
		_, err = a.RaiseLevel(ctx, "")
		check(t, "raise level", err, client.ErrUnsupported)
		_, err = a.ExportUsers(ctx)
		check(t, "export users", err, client.ErrUnsupported)
	})
}

// A call that goes to every server gives up on servers that hang, also while it asks for their list.
func TestClientsOfHungServers(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.connect(client.WithRetry(client.RetryNever))
		defer closeAll(t, c)
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		w.with(func() {
			w.admin = func(string, any) (any, error) { return nil, status.Error(codes.DeadlineExceeded, "too late") }
		})
		if _, err := c.Admin().Clients(ctx); !errors.Is(err, client.ErrUnavailable) {
			t.Errorf("servers that notice the deadline first: %v, want ErrUnavailable", err)
		}
		for _, server := range []string{"s1", "s2", "s3"} {
			w.freeze(server)
		}
		if _, err := c.Admin().Clients(ctx); !errors.Is(err, client.ErrUnavailable) || ctx.Err() != nil {
			t.Errorf("%v, want ErrUnavailable before the deadline", err)
		}
	})
}
