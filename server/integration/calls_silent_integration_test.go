//go:build integration

package integration

import (
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
)

// The same over the wire, in real time.
func TestSilentClients(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testSilentClients)
}

func testSilentClients(t *testing.T) {
	n := start(t, replace(t, testRealm, "durability: async", "durability: async\n    client_heartbeat: 100ms\n    client_timeout: 500ms"))
	p := n.mustPublisher("flights")
	s := n.mustSubscriber(&perdurepb.SubscribeOpen{Endpoint: "flights"})
	if p.opened.TimeoutMs != 500 || s.opened.HeartbeatMs != 100 {
		t.Errorf("opened %v %v", p.opened, s.opened)
	}
	wantReason(t, p.end(), perdurepb.Reason_REASON_CLIENT_TIMEOUT)
	wantReason(t, s.end(), perdurepb.Reason_REASON_CLIENT_TIMEOUT)
	// The durable is free for another subscriber.
	n.mustPublisher("flights").stored(1, 1, bodies("a"))
	n.mustSubscriber(&perdurepb.SubscribeOpen{Endpoint: "flights", Process: 5}).receive(1)
}
