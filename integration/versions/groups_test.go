//go:build versions

package versions

import (
	"errors"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
)

// A server of release 0.1.0 must not take a standby for a subscriber that takes over. It must not get the
// commands of locks either, also as a follower.
func TestGroupsBesideFirstRelease(t *testing.T) {
	mixes(t, "0.1.0")
	both(t)
	f := prepare(t, programOf("0.1.0"))
	f.StartAll()
	f.Apply(harness.Definition(harness.Cluster{Name: "main"}))
	ctx, c := within(t, 2*time.Minute), f.Client()
	if _, err := c.Subscribe(ctx, "main", client.Durable("d"), client.Standby()); !errors.Is(err, client.ErrUnsupported) {
		t.Errorf("a standby: %v, want ErrUnsupported", err)
	}
	for _, n := range f.Nodes {
		if _, err := c.Lock(ctx, "main", "L"); !errors.Is(err, client.ErrUnsupported) && !errors.Is(err, client.ErrInvalidArgument) {
			t.Fatalf("a lock before %s is upgraded: %v, want a refusal", n.Name, err)
		}
		n.Stop()
		n.Program = *newProgram
		n.Start()
		n.Ready()
	}
	f.AwaitIdentical("main")
	if _, err := c.Lock(ctx, "main", "L"); err != nil {
		t.Error(err)
	}
}
