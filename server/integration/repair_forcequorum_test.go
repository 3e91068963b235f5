//go:build integration

package integration

import (
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
)

func TestForceRefused(t *testing.T) { testnet.Bubble(t, testForceRefused) }

func testForceRefused(t *testing.T) {
	n := start(t, testRealm)
	_, err := n.admin.ForceQuorum(n.ctx(), &perdurepb.ForceQuorumRequest{Cluster: "main"})
	wantReason(t, err, perdurepb.Reason_REASON_FORCE_REFUSED)
	_, err = n.admin.ForceQuorum(n.ctx(), &perdurepb.ForceQuorumRequest{})
	wantReason(t, err, perdurepb.Reason_REASON_FORCE_REFUSED)
}
