//go:build integration

package integration

import (
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
)

// unlucky draws only low numbers. With it, a disk that loses power keeps nothing that was not synced.
type unlucky uint64

func (u *unlucky) Uint64() uint64 {
	*u++
	return 1<<32 + uint64(*u)
}

// TestSyncLosesNothing takes the unsynced data from all servers, right after they have confirmed messages of
// a sync cluster, and of a sync store in an async cluster. The followers alone must have the first ones.
func TestSyncLosesNothing(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	const messages = 10
	f, _ := harness.NewDisturbed(t, 3)
	f.StartAll()
	f.Apply(strings.NewReplacer("durability: async\n", "durability: async\n    sync_interval: 1m\n", "- name: kept\n", "- name: kept\n        durability: sync\n").Replace(
		harness.Definition(harness.Cluster{Name: "safe"}, harness.Cluster{Name: "quick", Durability: "async", Stores: []string{"kept"}})))
	f.Tolerate(fenced)
	ctx, c, leader := within(t, 5*time.Minute), f.Client(client.WithRetry(client.RetryForever)), f.Leader("safe")
	for _, store := range []string{"kept", "safe"} {
		p, err := c.Publisher(ctx, store)
		for i := 0; err == nil && i < messages; i++ {
			_, err = p.Publish(ctx, &message.Message{Body: make([]byte, 5000)})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	complete := func(store string) {
		t.Helper()
		got := 0
		for _, err := range c.Browse(ctx, store) {
			if got++; err != nil {
				t.Fatal(err)
			}
		}
		if got != messages {
			t.Errorf("store %s has %d of %d confirmed messages", store, got, messages)
		}
	}
	harness.LosePower(rand.New(new(unlucky)), f.Nodes...)
	for _, n := range f.Nodes {
		if n != leader {
			n.Start()
		}
	}
	complete("safe")
	leader.Start()
	complete("kept")
}

// TestAsyncLosesOnlyTheLastInterval takes the unsynced data from all servers of an async cluster, while a
// publisher runs. The cluster returns by itself. It lacks only the messages of the last interval, the
// publisher reports exactly those, and no id names two messages.
func TestAsyncLosesOnlyTheLastInterval(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	const interval, slack = 500 * time.Millisecond, 3 * time.Second // a busy machine syncs late
	f, _ := harness.NewDisturbed(t, 3)
	f.StartAll()
	f.Apply(strings.Replace(harness.Definition(harness.Cluster{Name: "main", Durability: "async"}), "    services:", "    sync_interval: "+interval.String()+"\n    services:", 1))
	f.Tolerate(fenced)
	ctx := within(t, 5*time.Minute)
	losses := make(chan client.Event, 16)
	c := f.Client(client.WithRetry(client.RetryForever), client.OnEvent(func(e client.Event) {
		if e.Reason == client.ReasonFormedAgain {
			losses <- e
		}
	}))
	p, err := c.Publisher(ctx, "main")
	if err != nil {
		t.Fatal(err)
	}
	type confirmation struct {
		id message.ID
		at time.Time
	}
	var confirmed []confirmation // the body of a message is its position here
	// publish publishes until a message is confirmed for which enough is true.
	publish := func(enough func(confirmation) bool) error {
		for {
			r, err := p.Publish(ctx, &message.Message{Body: []byte(strconv.Itoa(len(confirmed)))})
			if err != nil {
				return err
			}
			if confirmed = append(confirmed, confirmation{r.ID, time.Now()}); enough(confirmed[len(confirmed)-1]) {
				return nil
			}
		}
	}
	rng := rand.New(new(unlucky))
	var missing []confirmation
	for round := 1; len(missing) == 0; round++ { // a server may sync just before it ends
		if round > 5 {
			t.Fatal("the servers lose nothing")
		}
		began := time.Now()
		if err := publish(func(m confirmation) bool { return m.at.Sub(began) > 2*interval+slack }); err != nil {
			t.Fatal(err)
		}
		epoch, done := confirmed[len(confirmed)-1].id.Epoch(), make(chan error, 1)
		go func() {
			done <- publish(func(m confirmation) bool { return m.id.Epoch() != epoch || m.id <= confirmed[len(confirmed)-2].id })
		}()
		cut := time.Now()
		harness.LosePower(rng, f.Nodes...)
		for _, n := range f.Nodes {
			n.Start()
		}
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		if n := len(confirmed); confirmed[n-1].id <= confirmed[n-2].id {
			t.Fatalf("id %v follows %v", confirmed[n-1].id, confirmed[n-2].id)
		}
		stored := map[message.ID]bool{}
		for m, err := range c.Browse(ctx, "main") {
			if err != nil {
				t.Fatal(err)
			}
			if at, err := strconv.Atoi(string(m.Body())); err != nil || confirmed[at].id != m.ID() {
				t.Fatalf("message %q has the id %v, which was not confirmed for it", m.Body(), m.ID())
			}
			stored[m.ID()] = true
		}
		for _, m := range confirmed {
			if stored[m.id] {
				continue
			}
			if missing = append(missing, m); cut.Sub(m.at) > interval+slack {
				t.Fatalf("message %v is lost, and was confirmed %v before the power loss", m.id, cut.Sub(m.at))
			}
		}
		if len(missing) > 0 {
			t.Logf("%d of %d messages are lost; the first was confirmed %v before the power loss", len(missing), len(confirmed), cut.Sub(missing[0].at))
		}
	}
	first, last := missing[0].id, missing[len(missing)-1].id
	if int(last-first)+1 != len(missing) || last != confirmed[len(confirmed)-2].id {
		t.Errorf("the %d lost messages from %v to %v are not the last ones", len(missing), first, last)
	}
	select {
	case e := <-losses:
		if e.Lost != len(missing) || e.FirstLost != first || e.LastLost != last {
			t.Errorf("%d messages from %v to %v are lost, and the event is %+v", len(missing), first, last, e)
		}
	case <-ctx.Done():
		t.Error("the publisher reports no loss")
	}
}
