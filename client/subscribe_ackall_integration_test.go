//go:build integration

package client_test

import (
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/testnet"
)

// TestAckAllOnServers acknowledges messages of several batches, and kills the leader. The next
// one must not deliver them again.
func TestAckAllOnServers(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testAckAllOnServers)
}

func testAckAllOnServers(t *testing.T) {
	servers := startServers(t, 3)
	c := servers.Connect(t)
	stored(t, c, 1000, 100)
	s, err := c.Subscribe(t.Context(), "default", client.Durable("keeper"))
	if err != nil {
		t.Fatal(err)
	}
	all := receiveAll(t, s, 1000)
	if err := s.AckAll(t.Context(), all[:999]); err != nil {
		t.Fatal(err)
	}
	servers.Kill(servers.Leader())
	if err := all[999].Nack(); err != nil {
		t.Fatal(err)
	}
	d := receive(t, s)
	if d.ID() != all[999].ID() {
		t.Errorf("message %v came again, want only %v", d.ID(), all[999].ID())
	}
	if err := s.AckAll(t.Context(), []client.Delivery{d}); err != nil {
		t.Error(err)
	}
}
