//go:build integration

package integration

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
	"github.com/perdure/perdure/realm/catalog"
)

// The leader of a cluster that was formed again stops between the load and the resumption. The next one must
// recognize the saved state, although the stores are in another epoch than the file.
func TestNextLeaderFinishesTheLoadBehindAFork(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testNextLeaderFinishesTheLoadBehindAFork)
}

func testNextLeaderFinishesTheLoadBehindAFork(t *testing.T) {
	n := start(t, testRealm)
	n.mustPublisher("flights").stored(1, 1, bodies("a", "b"))
	n.suspend()
	_, saved, manifest := n.save(&perdurepb.SaveClusterRequest{ToServer: true})
	file := filepath.Join(stateDir(n.config), saved.GetFile())
	c := n.Realm.View().Clusters[0]
	r, err := n.Realm.Submit(n.ctx(), catalog.FormAgain{Cluster: c.ID, Epoch: 1, StateHash: manifest.StateHash, Replicas: c.Replicas(), Suspended: true}.Encode(), true)
	if err != nil || r.Code != catalog.OK {
		t.Fatal(r, err)
	}
	n.until("the state is loaded", func() bool {
		c := n.Realm.View().Clusters[0]
		return c.Epoch == 1 && c.StateHash == "" && os.Rename(file+".loaded", file) == nil
	})
	n.stop()
	config := n.config
	config.Load = true
	n = open(t, config)
	n.until("the cluster holds the state", func() bool { return logs([]*node{n}, "cluster resumed with its saved state") > 0 })
	if o := served(t, []*node{n}).mustPublisher("flights").stored(1, 1, bodies("c")); message.ID(o.FirstId) != message.MakeID(8, 1) {
		t.Errorf("the next id is %v", message.ID(o.FirstId))
	}
}

// A cluster that is formed again resumes after its load. An operator's suspension must not be confirmed before that, and then undone.
func TestSuspensionWaitsForTheFirstLoad(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		n := start(t, testRealm)
		n.mustPublisher("flights").stored(1, 1, bodies("a"))
		n.suspend()
		_, saved, manifest := n.save(&perdurepb.SaveClusterRequest{ToServer: true})
		file, aside := filepath.Join(stateDir(n.config), saved.GetFile()), filepath.Join(t.TempDir(), "state")
		if err := os.Rename(file, aside); err != nil {
			t.Fatal(err)
		}
		c := n.Realm.View().Clusters[0]
		must(n.Realm.Submit(n.ctx(), catalog.FormAgain{Cluster: c.ID, Epoch: 1, StateHash: manifest.StateHash, Replicas: c.Replicas()}.Encode(), true))
		time.Sleep(5 * time.Second)
		suspend := func() error {
			_, err := n.admin.SuspendCluster(n.ctx(), &perdurepb.SuspendClusterRequest{Cluster: "main"})
			return err
		}
		if e := wantReason(t, suspend(), perdurepb.Reason_REASON_NO_LEADER); !strings.Contains(e.Message, "is loading its saved state") {
			t.Errorf("the refusal is %q", e.Message)
		}

		if err := os.Rename(aside, file); err != nil {
			t.Fatal(err)
		}
		n.until("the suspension is confirmed", func() bool { return suspend() == nil })
		time.Sleep(5 * time.Second)
		n.wantSuspended(true)
	})
}
