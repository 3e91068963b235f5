package client_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/testtier"
)

// ResolveSubjects asks world.admin. Without that, the server is of an earlier release.
func (s *fakeServer) ResolveSubjects(_ context.Context, r *perdurepb.ResolveSubjectsRequest) (*perdurepb.ResolveSubjectsResponse, error) {
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	if s.w.admin == nil {
		return nil, status.Error(codes.Unimplemented, "unknown method")
	}
	endpoint, err := s.w.admin(s.address, r)
	if err != nil {
		return nil, err
	}
	return &perdurepb.ResolveSubjectsResponse{Endpoint: endpoint.(string), Subjects: []string{"flights.>"}}, nil
}

func TestManySubjectsNeedOneAnswer(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		calls := 0
		w.admin = func(string, any) (any, error) { calls++; return "flights", nil }
		c := w.connect()
		defer closeAll(t, c)
		wantCalls := func(want int, after string) {
			t.Helper()
			w.with(func() {
				if calls != want {
					t.Errorf("%d calls after %s, want %d", calls, after, want)
				}
			})
		}
		for i := range testtier.Size(1000, 1_000_000) {
			must[string](t)(c.EndpointOf(t.Context(), fmt.Sprint("flights.", i)))
		}
		m := text("a").SetSubject("own")
		for i := range 3 {
			must[client.Receipt](t)(c.PublishTo(t.Context(), fmt.Sprint("flights.", i), m))
		}
		if wantCalls(1, "many subjects"); m.Subject() != "own" {
			t.Errorf("the caller's message has the subject %q", m.Subject())
		}
		w.with(func() {
			if len(w.opened) != 1 {
				t.Errorf("%d publishers for one endpoint", len(w.opened))
			}
		})
		must[*client.Subscription](t)(c.SubscribeTo(t.Context(), "flights.1"))
		wantCalls(2, "a subscription, which no leader checks")
		pass(10 * time.Second)
		must[string](t)(c.EndpointOf(t.Context(), "flights.1"))
		wantCalls(3, "ten seconds")
	})
}

// The server that answers first is cut off, and keeps an old definition.
func TestPublishToAsksAnotherServerAfterARefusal(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		var stale, endpoint string
		w.admin = func(server string, _ any) (any, error) {
			if stale == "" || stale == server {
				stale = server
				return "former", nil
			}
			return "flights", nil
		}
		w.onOpen = func(open *perdurepb.PublishOpen) error { endpoint = open.Endpoint; return nil }
		w.onBatch = func(*perdurepb.PublishRequest) verdict {
			if endpoint == "former" {
				return verdict{reason: perdurepb.Reason_REASON_WRONG_ENDPOINT}
			}
			return verdict{}
		}
		c := w.connect(client.WithRetry(time.Minute))
		defer closeAll(t, c)
		must[client.Receipt](t)(c.PublishTo(t.Context(), "flights.LAS", text("a")))
		wantStored(t, w, []string{"a"})
	})
}
