//go:build integration

package integration

import (
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
)

// A store without retention has no earlier messages to which a durable can return.
func TestRewindWithoutRetention(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRewindWithoutRetention)
}

func testRewindWithoutRetention(t *testing.T) {
	n := start(t, testRealm)
	n.mustPublisher("flights").stored(1, 1, bodies("a"))
	_, err := n.admin.RewindDurable(n.ctx(), &perdurepb.RewindDurableRequest{
		Cluster: "main", Store: "flights", Durable: "audit", From: &perdurepb.From{Id: 1}})
	wantReason(t, err, perdurepb.Reason_REASON_NO_RETENTION)
}
