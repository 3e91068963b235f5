package server

import (
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

func TestForceRefused(t *testing.T) {
	n := start(t, testRealm)
	_, err := n.admin.ForceQuorum(n.ctx(), &perdurepb.ForceQuorumRequest{Cluster: "main"})
	wantReason(t, err, perdurepb.Reason_REASON_FORCE_REFUSED)
	_, err = n.admin.ForceQuorum(n.ctx(), &perdurepb.ForceQuorumRequest{})
	wantReason(t, err, perdurepb.Reason_REASON_FORCE_REFUSED)
}
