package client_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/testtier"
)

func (s *fakeServer) SuspendCluster(ctx context.Context, r *perdurepb.SuspendClusterRequest) (*perdurepb.SuspendClusterResponse, error) {
	return administer[*perdurepb.SuspendClusterResponse](s, ctx, r)
}

func (s *fakeServer) ResumeCluster(ctx context.Context, r *perdurepb.ResumeClusterRequest) (*perdurepb.ResumeClusterResponse, error) {
	return administer[*perdurepb.ResumeClusterResponse](s, ctx, r)
}

const suspended = perdurepb.Reason_REASON_SUSPENDED

// suspend makes the store refuse batches, and the servers refuse subscribers, for the
// time d.
func (w *world) suspend(d time.Duration) {
	w.with(func() {
		w.onBatch = func(*perdurepb.PublishRequest) verdict { return verdict{reason: suspended} }
		w.onSub = func(*perdurepb.SubscribeOpen) error { return refuse(suspended, "") }
	})
	time.AfterFunc(d, func() { w.with(func() { w.onBatch, w.onSub = nil, nil }) })
}

// TestPublishSuspended publishes to a suspended cluster. The publisher waits as long as
// its retry time allows. When the cluster is resumed, every message is stored once, in
// order.
func TestPublishSuspended(t *testing.T) {
	testtier.Long(t)
	for name, tt := range map[string]struct {
		retry time.Duration
		after time.Duration
		want  error
	}{
		"for ever": {client.RetryForever, time.Hour, nil},
		"2 s":      {2 * time.Second, 2 * time.Second, client.ErrSuspended},
		"never":    {client.RetryNever, 0, client.ErrSuspended},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				c := w.connect(client.WithRetry(tt.retry))
				defer closeAll(t, c)
				p := publisher(t, c, client.WithBatchTarget(1))
				w.suspend(time.Hour)
				began := time.Now()
				futures := make([]client.Future, 5)
				for i := range futures {
					futures[i] = p.PublishAsync(t.Context(), text(fmt.Sprint(i)))
				}
				for i, f := range futures {
					if _, err := f.Wait(t.Context()); !errors.Is(err, tt.want) || errors.Is(err, client.ErrOutcomeUnknown) {
						t.Errorf("message %d: %v", i, err)
					}
				}
				if took := time.Since(began); took < tt.after || took > tt.after+time.Second {
					t.Errorf("took %v", took)
				}
				if tt.want == nil {
					wantStored(t, w, numbered(5))
				}
			})
		})
	}
}

// TestSubscribeSuspended subscribes to a suspended cluster. An existing subscription
// also loses its leader there. Both must wait, and meanwhile ask only the leader, at
// intervals.
func TestSubscribeSuspended(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.connect()
		defer closeAll(t, c)
		s := subscribe(t, c)
		w.suspend(time.Minute)
		w.kill("s1")
		w.lead("s2")
		w.durable.add("0")
		if _, err := c.Subscribe(t.Context(), "flights", client.WithRetry(client.RetryNever)); !errors.Is(err, client.ErrSuspended) {
			t.Errorf("subscribed at once: %v", err)
		}
		_, err := c.Subscribe(t.Context(), "flights", client.WithRetry(2*time.Second))
		if !errors.Is(err, client.ErrSuspended) || !errors.Is(err, client.ErrTimeout) {
			t.Errorf("subscribed for 2 s: %v", err)
		}
		asked := 0
		w.with(func() {
			before := w.onSub
			w.onSub = func(o *perdurepb.SubscribeOpen) error { asked++; return before(o) }
		})
		if d := receive(t, s); string(d.Body()) != "0" {
			t.Errorf("received %q", d.Body())
		}
		if asked > 300 {
			t.Errorf("asked %d times in a minute", asked)
		}
	})
}

// TestSuspendCall stops a leader while it suspends its cluster. The client must repeat
// the call at the next leader.
func TestSuspendCall(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := w.connect()
		defer closeAll(t, c)
		var asked []string
		w.admin = func(server string, request any) (any, error) {
			if server != "s2" {
				return nil, refuse(perdurepb.Reason_REASON_NOT_LEADER, "s2")
			}
			asked = append(asked, fmt.Sprintf("%T", request))
			if len(asked) == 1 {
				return nil, refuse(perdurepb.Reason_REASON_OUTCOME_UNKNOWN, "")
			}
			switch r := request.(type) {
			case *perdurepb.SuspendClusterRequest:
				if r.Cluster == "other" {
					return nil, refuse(perdurepb.Reason_REASON_NO_SUCH_CLUSTER, "")
				}
				return &perdurepb.SuspendClusterResponse{Recalled: 7}, nil
			default:
				return &perdurepb.ResumeClusterResponse{}, nil
			}
		}
		if r, err := admin.New(c).SuspendCluster(t.Context(), "main"); err != nil || r.Recalled != 7 || len(asked) != 2 {
			t.Errorf("suspended: %+v, %v, asked %v", r, err, asked)
		}
		if err := admin.New(c).ResumeCluster(t.Context(), "main"); err != nil || len(asked) != 3 {
			t.Errorf("resumed: %v, asked %v", err, asked)
		}
		if _, err := admin.New(c).SuspendCluster(t.Context(), "other"); !errors.Is(err, client.ErrNoSuchCluster) || !errors.Is(err, client.ErrNotFound) {
			t.Errorf("a cluster that is not there: %v", err)
		}
	})
}
