//go:build integration

package server

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/states"
)

// A cluster may lose its majority once more while it still loads the state with which its
// epoch begins. Then the next epoch begins with the same state, and not with what the cluster
// has loaded so far.
func TestMajorityIsLostDuringTheLoad(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testMajorityIsLostDuringTheLoad)
}

func testMajorityIsLostDuringTheLoad(t *testing.T) {
	n := start(t, testRealm)
	c := n.realm.View().Clusters[0]
	const saved = "a state that is not there yet"
	r, err := n.realm.Submit(n.ctx(), catalog.FormAgain{Cluster: c.ID, Epoch: 1, StateHash: saved, Replicas: c.Replicas(), Suspended: true}.Encode(), true)
	if err != nil || r.Code != catalog.OK {
		t.Fatal(r, err)
	}
	n.until("the next epoch begins", func() bool {
		c = n.realm.View().Clusters[0]
		h := n.services.Find(c.ID, c.Services[0].ReplicaID)
		return c.Epoch == 1 && h != nil && h.Running() && h.Group.Leads()
	})
	if err := n.services.At(c.ID, c.Services[0].ReplicaID).Log.GiveUp(); err != nil {
		t.Fatal(err)
	}
	n.wakeReconciler.Send()
	n.until("another epoch begins", func() bool { return n.realm.View().Clusters[0].Epoch == 2 })
	if c := n.realm.View().Clusters[0]; c.StateHash != saved || !c.Suspended {
		t.Errorf("the next epoch begins with state %q, want %q, and suspended is %v", c.StateHash, saved, c.Suspended)
	}
}

// A definition may delete the last store of a cluster before the cluster has loaded the state with
// which its epoch begins. The realm must not wait for that load.
func TestEpochWithoutStoresBegins(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testEpochWithoutStoresBegins)
}

func testEpochWithoutStoresBegins(t *testing.T) {
	n := start(t, testRealm)
	n.mustPublisher("flights").stored(1, 1, bodies("a"))
	_, _, saved := n.save(&perdurepb.SaveClusterRequest{Cluster: "main", Online: true, ToServer: true})
	n.apply("realm: test\nclusters: [{name: main, durability: async, services: [{name: main-1, server: s1}]}]\n")
	c := n.realm.View().Clusters[0]
	r, err := n.realm.Submit(n.ctx(), catalog.FormAgain{Cluster: c.ID, Epoch: 1, StateHash: saved.StateHash, Replicas: c.Replicas()}.Encode(), true)
	if err != nil || r.Code != catalog.OK {
		t.Fatal(r, err)
	}
	n.until("the epoch has begun", func() bool {
		c := n.realm.View().Clusters[0]
		return c.Epoch == 1 && c.StateHash == ""
	})
	if old := n.transfer.States.Old()["main"]; !slices.ContainsFunc(old, func(f states.OldState) bool { return f.SetAside && f.Messages == 1 }) {
		t.Errorf("the epoch has begun before its state was set aside: %+v", old)
	}
}

// A service is absent while its cluster is formed again, and returns with a confirmed message that the cluster lacks.
// The status says so even while the server cannot write the file, and never advises a load that would replace newer messages.
func TestStatusAdvisesToRecoverFromAnAbsentService(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		nodes := ofRelease(t, cluster.NewestLevel, 1, 3)
		core, behind, wiped, absent := nodes[0], nodes[1], nodes[2], nodes[3]
		core.apply(replace(t, testRealm, "{name: main-1, server: s1}", "{name: a, server: s2}\n      - {name: b, server: s3}\n      - {name: c, server: s4}"))
		served(t, nodes[1:]).mustPublisher("flights").stored(1, 1, bodies("safe"))
		time.Sleep(time.Second)
		behind.stop()
		served(t, nodes[2:]).mustPublisher("flights").stored(1, 1, bodies("lost"))
		wiped.stop()
		absent.stop()
		dir := absent.config.stateDir()
		if err := errors.Join(os.RemoveAll(wiped.config.Data), os.RemoveAll(dir), os.WriteFile(dir, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
		if err := core.realm.FormAgain(core.ctx()); err != nil { // from now on, servers save all old copies
			t.Fatal(err)
		}
		there := []*node{open(t, behind.config), open(t, wiped.config)}
		core.until("the cluster is formed again", func() bool {
			_, err := core.admin.ForceQuorum(core.ctx(), &perdurepb.ForceQuorumRequest{Cluster: "main", Missing: []string{"c"}, Confirm: true})
			return err == nil
		})
		served(t, there).mustPublisher("flights").stored(1, 1, bodies("newer"))
		if status := there[0].warns("set-aside"); !strings.Contains(status, "has nothing to recover") {
			t.Errorf("the cluster has continued with the data of s2, whose status is %s", status)
		}

		absent = open(t, absent.config)
		absent.warns("cannot set the copy aside")
		if err := os.Remove(dir); err != nil {
			t.Fatal(err)
		}
		status := absent.warns("perdure cluster recover main stores those that the cluster lacks")
		for _, wrong := range []string{"cluster load", "promotion has lost", "cannot set the copy aside"} {
			if strings.Contains(status, wrong) {
				t.Errorf("the status says %q: %s", wrong, status)
			}
		}
	})
}
