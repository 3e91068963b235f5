//go:build integration

package integration

import (
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
)

// TestStopServer asks servers to stop. Only the named server does. Another one refuses,
// and names the address of the right one.
func TestStopServer(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testStopServer)
}

func testStopServer(t *testing.T) {
	nodes := three(t)
	nodes[0].apply(threeRealm)
	stop := func(at *node, name string) error {
		_, err := at.admin.StopServer(at.ctx(), &perdurepb.StopServerRequest{Server: name})
		return err
	}
	nodes[1].until("it knows the servers", func() bool {
		if nodes[1].Realm.Forming() != nil {
			return false
		}
		s1, ok := nodes[1].Realm.View().Server("s1")
		return ok && s1.Client != ""
	})
	e := wantReason(t, stop(nodes[1], "s1"), perdurepb.Reason_REASON_NOT_LEADER)
	if e.Leader.GetServer() != "s1" || e.Leader.GetAddress() != nodes[0].ClientAddr() {
		t.Errorf("hint %v", e.Leader)
	}
	wantReason(t, stop(nodes[1], "s7"), perdurepb.Reason_REASON_INVALID_ARGUMENT)
	for range 2 { // again, it does no harm
		if err := stop(nodes[0], "s1"); err != nil {
			t.Fatal(err)
		}
	}
	<-nodes[0].StopAsked()
	select {
	case <-nodes[1].StopAsked():
		t.Error("another was asked")
	default:
	}
}
