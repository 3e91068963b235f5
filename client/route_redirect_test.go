package client_test

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
)

// TestRedirectedToTheDead: other servers redirect the client to a server that does not
// answer. The error must be about that server, and not about the redirection.
func TestRedirectedToTheDead(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.connect(client.WithRetry(2 * time.Second))
		defer closeAll(t, c)
		w.kill("s3")
		w.lead("s3")
		_, err := admin.New(c).SaveCluster(t.Context(), "main", admin.SaveRequest{Service: "main-3"})
		var e *client.Error
		if !errors.As(err, &e) || e.Reason != "UNAVAILABLE" || !e.Retryable || !strings.Contains(err.Error(), "server s3 does not answer") || errors.Is(err, client.ErrNotLeader) {
			t.Errorf("%v", err)
		}
		w.with(func() { w.leader = "" })
		if _, err := admin.New(c).SaveCluster(t.Context(), "main", admin.SaveRequest{}); !errors.Is(err, client.ErrNoLeader) {
			t.Errorf("without a leader: %v", err)
		}
	})
}

// TestInterruptedAfterRedirect: the caller cancels a call that was redirected and is
// being served. The error must not be an error of the server.
func TestInterruptedAfterRedirect(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.connect(client.WithRetry(time.Minute))
		defer closeAll(t, c)
		w.onState = func(_ string, call any) error {
			return call.(saveStream).Send(&perdurepb.SaveClusterResponse{Saved: &perdurepb.StateSaved{}})
		}
		if _, err := admin.New(c).SaveCluster(t.Context(), "main", admin.SaveRequest{}); err != nil {
			t.Fatal(err)
		}
		w.lead("s3") // s1 is asked first
		ctx, cancel := context.WithCancelCause(t.Context())
		w.onState = func(_ string, call any) error {
			stream := call.(saveStream)
			if err := stream.Send(&perdurepb.SaveClusterResponse{Progress: &perdurepb.StateProgress{}}); err != nil {
				return err
			}
			cancel(context.Canceled)
			<-stream.Context().Done()
			return stream.Context().Err()
		}
		_, err := admin.New(c).SaveCluster(ctx, "main", admin.SaveRequest{})
		if !errors.Is(err, context.Canceled) || errors.As(err, new(*client.Error)) {
			t.Errorf("%v", err)
		}
	})
}

// TestLoadFromTheDead: a load ends when the server with the file does not answer,
// even if the server that loads it keeps sending.
func TestLoadFromTheDead(t *testing.T) {
	for how, lose := range map[string]func(*world){
		"killed": func(w *world) { w.kill("s2") },
		"frozen": func(w *world) { w.freeze("s2") },
	} {
		t.Run(how, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				c := w.connect(client.WithRetry(3 * time.Second))
				defer closeAll(t, c)
				w.admin = func(server string, _ any) (any, error) {
					return &perdurepb.StatusResponse{Server: server, Servers: []*perdurepb.ServerStatus{{Name: "name-s2", Client: "s2"}}}, nil
				}
				w.onState = func(_ string, call any) error {
					for {
						if err := call.(loadStream).Send(&perdurepb.LoadClusterResponse{Progress: &perdurepb.StateProgress{}}); err != nil {
							return err
						}
						pass(time.Second)
					}
				}
				lose(w)
				_, err := admin.New(c).LoadCluster(t.Context(), "main", admin.LoadRequest{Open: func() (io.ReadCloser, error) {
					return admin.New(c).ReadState(t.Context(), "name-s2", "a.state")
				}})
				if !errors.Is(err, client.ErrUnavailable) || !strings.Contains(err.Error(), "server name-s2 does not answer") || errors.Is(err, client.ErrOutcomeUnknown) {
					t.Errorf("%v", err)
				}
			})
		})
	}
}
