package client_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
)

func (s *fakeServer) SetReadOnly(ctx context.Context, r *perdurepb.SetReadOnlyRequest) (*perdurepb.SetReadOnlyResponse, error) {
	return administer[*perdurepb.SetReadOnlyResponse](s, ctx, r)
}

// TestPublishReadOnly makes the store read-only while batches are in flight, and read-write
// again. Every message is stored or refused at once, and the publisher continues.
func TestPublishReadOnly(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.connect()
		defer closeAll(t, c)
		p := publisher(t, c, client.WithBatchTarget(1))
		batches := 0
		w.with(func() {
			w.onBatch = func(*perdurepb.PublishRequest) verdict {
				if batches++; batches > 3 {
					return verdict{reason: perdurepb.Reason_REASON_READ_ONLY}
				}
				return verdict{}
			}
		})
		var stored []string
		refused := 0
		futures := make([]client.Future, 20)
		for i := range futures {
			futures[i] = p.PublishAsync(t.Context(), text(fmt.Sprint(i)))
		}
		for i, f := range futures {
			switch _, err := f.Wait(t.Context()); {
			case err == nil:
				stored = append(stored, fmt.Sprint(i))
			case errors.Is(err, client.ErrReadOnly) && !errors.Is(err, client.ErrOutcomeUnknown):
				refused++
			default:
				t.Errorf("message %d: %v", i, err)
			}
		}
		if len(stored) == 0 || refused == 0 {
			t.Errorf("%d stored, %d refused", len(stored), refused)
		}
		w.with(func() { w.onBatch = nil })
		if _, err := p.Publish(t.Context(), text("later")); err != nil {
			t.Fatal(err)
		}
		wantStored(t, w, append(slices.Clone(stored), "later"))
	})
}

func TestSetReadOnly(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.connect()
		defer closeAll(t, c)
		until := time.Date(2026, 12, 25, 20, 0, 0, 0, time.UTC)
		w.with(func() {
			w.admin = func(_ string, request any) (any, error) {
				if r := request.(*perdurepb.SetReadOnlyRequest); r.Cluster != "main" || r.Store != "orders" || !r.ReadOnly {
					t.Errorf("request %v", r)
				}
				return &perdurepb.SetReadOnlyResponse{Until: until.Format(time.RFC3339), Warnings: []string{"x"}}, nil
			}
		})
		r, err := admin.New(c).SetReadOnly(t.Context(), "main", "orders", true)
		if err != nil || !r.Until.Equal(until) || len(r.Warnings) != 1 {
			t.Errorf("%+v, %v", r, err)
		}
	})
}
