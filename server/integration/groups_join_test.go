//go:build integration

package integration

import (
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
)

func TestJoinRefusals(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testJoinRefusals)
}

func testJoinRefusals(t *testing.T) {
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

// A silent member loses its place by its own lease. The cluster's client_timeout outlasts the test.
func TestLeaseLimitsSilence(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testLeaseLimitsSilence)
}

func testLeaseLimitsSilence(t *testing.T) {
	n := start(t, replace(t, testRealm, "durability: async", "durability: async\n    client_timeout: 10m"))
	silent, err := n.sit(&perdurepb.JoinRequest{Name: "M1", Member: 1, Stream: 1, LeaseMs: 100})
	for err == nil {
		err = silent.next()
	}
	wantReason(t, err, perdurepb.Reason_REASON_CLIENT_TIMEOUT)
	next := n.mustSit(&perdurepb.JoinRequest{Name: "M1", Member: 2, Stream: 1})
	for next.place.Ordinal != 1 {
		if err := next.next(); err != nil {
			t.Fatal(err)
		}
	}
}
