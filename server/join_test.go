package server

import (
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

func TestJoinRefusals(t *testing.T) {
	t.Parallel()
	n := start(t, testRealm)
	join := func(m *perdurepb.JoinRequest, want perdurepb.Reason) {
		t.Helper()
		m.Endpoint = "flights"
		stream, err := n.messages.Join(n.ctx())
		if err == nil {
			err = stream.Send(m)
		}
		for err == nil {
			_, err = stream.Recv()
		}
		wantReason(t, err, want)
	}
	join(&perdurepb.JoinRequest{Member: 1}, perdurepb.Reason_REASON_INVALID_NAME)
	join(&perdurepb.JoinRequest{Name: "M1"}, perdurepb.Reason_REASON_INVALID_ARGUMENT)
	join(&perdurepb.JoinRequest{Name: "M1", Member: 1, Steal: true}, perdurepb.Reason_REASON_INVALID_ARGUMENT)
	join(&perdurepb.JoinRequest{Name: "L", Member: 1, Lock: true, Weight: 1}, perdurepb.Reason_REASON_INVALID_ARGUMENT)
	// A silent holder loses its lock, and cannot continue with it.
	join(&perdurepb.JoinRequest{Name: "L", Member: 1, Lock: true, LeaseMs: 100}, perdurepb.Reason_REASON_CLIENT_TIMEOUT)
	join(&perdurepb.JoinRequest{Name: "L", Member: 1, Lock: true, Stream: 1, Resume: true}, perdurepb.Reason_REASON_FENCED)
}
