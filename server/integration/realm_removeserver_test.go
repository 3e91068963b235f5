//go:build integration

package integration

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/testnet"
)

// The realm forgets a server that is stopped. The server gets a new id when it starts again with its
// old directory, and can host services.
func TestRemovedServerReturns(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRemovedServerReturns)
}

func testRemovedServerReturns(t *testing.T) {
	nodes := ofRelease(t, cluster.NewestLevel, 1, 1)
	core, s2 := nodes[0], nodes[1]
	id := s2.Process.ServerID()
	remove := func() (*perdurepb.RemoveServerResponse, error) {
		return core.admin.RemoveServer(core.ctx(), &perdurepb.RemoveServerRequest{Server: "s2"})
	}
	connected := func() bool { down, known := core.Peers.Down()[id]; return known && !down }
	core.until("it is connected", connected)
	_, err := remove()
	if e := wantReason(t, err, perdurepb.Reason_REASON_INVALID_ARGUMENT); !strings.Contains(e.Message, "stop it first") {
		t.Error(e)
	}
	s2.stop()
	core.until("it is down", func() bool { return !connected() })
	for _, want := range []bool{true, false} {
		if r, err := remove(); err != nil || r.GetRemoved() != want || core.Realm.View().Registered("s2") {
			t.Fatalf("removed %v, want %v: %v", r, want, err)
		}
	}
	core.until("the audit log has the removal", func() bool {
		log, _ := os.ReadFile(filepath.Join(core.config.Data, "audit.log")) // the next attempt reads it again
		return strings.Contains(string(log), `"action":"RemoveServer"`) && strings.Contains(string(log), "server s2")
	})

	s2 = open(t, s2.config)
	s2.until("it has a new id", func() bool { return s2.Process.ServerID() > id })
	core.define(strings.Replace(readerRealm, "      - {name: main-3, server: s3, voter: false}\n", "", 1))
	s2.until("its read replica has the data", func() bool {
		all := s2.Services.All()
		return len(all) == 1 && all[0].Joined()
	})
}

// A server that reaches no core server may have an old view. It neither reports success from that
// view, nor plans a forced quorum with it.
func TestChangesOfMembersNeedANewView(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testChangesOfMembersNeedANewView)
}

func testChangesOfMembersNeedANewView(t *testing.T) {
	core, s2 := coreAndAuxiliary(t)
	core.define(onS2("main sync a"))
	s2.follows(core)
	core.stop()
	_, err := s2.admin.RemoveServer(s2.ctx(), &perdurepb.RemoveServerRequest{Server: "s3"})
	wantReason(t, err, perdurepb.Reason_REASON_NO_LEADER)
	_, err = s2.admin.ChangeCoreServers(s2.ctx(), &perdurepb.ChangeCoreServersRequest{Servers: []string{"s1"}})
	wantReason(t, err, perdurepb.Reason_REASON_NO_LEADER)
	if _, err = s2.admin.ForceQuorum(s2.ctx(), &perdurepb.ForceQuorumRequest{Cluster: "main"}); err == nil || !strings.Contains(err.Error(), "the realm has no leader") {
		t.Errorf("force the quorum: %v", err)
	}
}
