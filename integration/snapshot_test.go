//go:build integration

package integration

import (
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/testtier"
)

// TestFollowerBySnapshot stops a follower for longer than the others keep their log for
// it. When it returns, it gets a snapshot: the state, and the messages that a durable
// still needs. Then the other servers are killed in turn, so the cluster depends on
// this follower's data.
func TestFollowerBySnapshot(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	f := harness.Start(t, 3, harness.Definition(harness.Cluster{Name: "main", Durability: "async", Stores: []string{"kept"}}))
	away := f.Other(f.Leader("main"))
	away.Kill()
	h := harness.NewHistory(t)
	// All messages of this store are consumed, so the snapshot does not need their
	// bodies.
	h.Subscribe(f.Client(), "main")
	h.Subscribe(f.Client(), "main", client.SubscriberName(harness.Worker))
	stream := h.Publish(f.Client(), "main", harness.Load{Size: 64 << 10, Limit: 6000}) // 375 MiB
	// No subscriber consumes the messages of this store yet.
	kept := h.Publish(f.Client(), "kept", harness.Load{Size: 1000, Rate: 500, Limit: 2000})
	for _, p := range []*harness.Publishing{stream, kept} {
		if err := p.Wait(within(t, 5*time.Minute)); err != nil {
			t.Fatal(err)
		}
	}
	f.AwaitPending("main", harness.Standard, 0)
	f.AwaitPending("main", harness.Shared, 0)
	before := f.AwaitState("main", f.Leader("main"), "leader")

	away.Start()
	f.AwaitIdentical("main")
	if got := f.AwaitState("main", away, "follower"); got.Applied < before.Applied {
		t.Errorf("the follower has applied %d of %d entries", got.Applied, before.Applied)
	}
	if !snapshotSent(f) {
		t.Error("the follower was not brought up by a snapshot: the log was kept for it, and this test shows nothing")
	}
	for _, n := range f.Nodes {
		if n != away {
			n.Kill()
			h.Publish(f.Client(), "kept", harness.Load{Size: 1000, Rate: 500, Limit: 200})
			n.Start()
			n.Ready()
		}
	}
	h.Subscribe(f.Client(), "kept")
	h.Subscribe(f.Client(), "kept", client.SubscriberName(harness.Worker))
	h.Finish()
	f.AwaitPending("kept", harness.Standard, 0)
	f.AwaitIdentical("main")
}

// snapshotSent reports whether some server has sent a snapshot.
func snapshotSent(f *harness.Fleet) bool {
	for _, n := range f.Nodes {
		if strings.Contains(n.LogText(), `msg="sending snapshot"`) {
			return true
		}
	}
	return false
}
