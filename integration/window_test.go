//go:build integration

package integration

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
)

// TestWindowWithoutLeader publishes through a read-write window, and kills the leader when it
// begins and when it ends. Every message is either confirmed and stored once, or refused. All
// services switch at the same entry.
func TestWindowWithoutLeader(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	switchWithoutLeader(t, harness.Start(t, 3, harness.Definition(harness.Cluster{Name: "main", Durability: "sync"})))
}

// switchWithoutLeader is the test on servers that run.
func switchWithoutLeader(t *testing.T, f *harness.Fleet) {
	t.Helper()
	p, err := f.Client().Publisher(within(t, time.Minute), "main")
	if err != nil {
		t.Fatal(err)
	}
	begin := time.Now().UTC().Truncate(time.Second).Add(8 * time.Second)
	end := begin.Add(8 * time.Second)
	f.Apply(fmt.Sprintf("read_write: [{from: %q, to: %q}]\n", begin.Format(time.TimeOnly), end.Format(time.TimeOnly)) +
		harness.Definition(harness.Cluster{Name: "main", Durability: "sync"}))
	closed := switchedAt(t, f, 0)

	// killAt kills the leader at a time, and starts it again.
	killed := make(chan struct{})
	go func() {
		defer close(killed)
		for _, at := range []time.Time{begin, end} {
			leader := f.Leader("main")
			harness.Pause(time.Until(at))
			leader.Kill()
			leader.Start()
		}
	}()
	confirmed, refused := uint64(0), map[bool]int{} // by whether it was before a confirmation
	ctx := within(t, 5*time.Minute)
	for time.Now().Before(end.Add(time.Second)) || refused[true] == 0 {
		futures := make([]client.Future, 20)
		for i := range futures {
			futures[i] = p.PublishAsync(ctx, &message.Message{Body: []byte("x")})
		}
		for _, future := range futures {
			switch _, err := future.Wait(ctx); {
			case err == nil:
				confirmed++
			case errors.Is(err, client.ErrReadOnly) && !errors.Is(err, client.ErrOutcomeUnknown):
				refused[confirmed > 0]++
			default:
				t.Fatal(err)
			}
		}
		harness.Pause(time.Millisecond)
	}
	<-killed
	if confirmed == 0 || refused[false] == 0 {
		t.Errorf("%d messages were confirmed, %d refused before", confirmed, refused[false])
	}
	if at := switchedAt(t, f, closed); at <= closed {
		t.Errorf("switched at entry %d, and before that at %d", at, closed)
	}
	if last := f.Cluster("main").Stores[0].LastID; last != confirmed {
		t.Errorf("%d messages are stored, %d were confirmed", last, confirmed)
	}
	f.AwaitIdentical("main")
}

// switchedAt waits until all services have switched at the same entry after another one, and
// returns it.
func switchedAt(t *testing.T, f *harness.Fleet, after uint64) (entry uint64) {
	t.Helper()
	harness.Await(t, time.Minute, "all services to switch", func(context.Context) error {
		services := f.Cluster("main").Services
		entry = services[0].Switched
		for _, s := range services {
			if s.Switched != entry || entry <= after {
				return fmt.Errorf("service %s switched at entry %d, %s at %d", s.Name, s.Switched, services[0].Name, entry)
			}
		}
		return nil
	})
	return entry
}
