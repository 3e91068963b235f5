//go:build integration

package integration

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/server"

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
	c := n.Realm.View().Clusters[0]
	const saved = "a state that is not there yet"
	r, err := n.Realm.Submit(n.ctx(), catalog.FormAgain{Cluster: c.ID, Epoch: 1, StateHash: saved, Replicas: c.Replicas(), Suspended: true}.Encode(), true)
	if err != nil || r.Code != catalog.OK {
		t.Fatal(r, err)
	}
	n.until("the next epoch begins", func() bool {
		c = n.Realm.View().Clusters[0]
		h := n.Services.Find(c.ID, c.Services[0].ReplicaID)
		return c.Epoch == 1 && h != nil && h.Running() && h.Group.Leads()
	})
	if err := n.Services.At(c.ID, c.Services[0].ReplicaID).Log.GiveUp(); err != nil {
		t.Fatal(err)
	}
	n.WakeReconciler.Send()
	n.until("another epoch begins", func() bool { return n.Realm.View().Clusters[0].Epoch == 2 })
	if c := n.Realm.View().Clusters[0]; c.StateHash != saved || !c.Suspended {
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
	c := n.Realm.View().Clusters[0]
	r, err := n.Realm.Submit(n.ctx(), catalog.FormAgain{Cluster: c.ID, Epoch: 1, StateHash: saved.StateHash, Replicas: c.Replicas()}.Encode(), true)
	if err != nil || r.Code != catalog.OK {
		t.Fatal(r, err)
	}
	n.until("the epoch has begun", func() bool {
		c := n.Realm.View().Clusters[0]
		return c.Epoch == 1 && c.StateHash == ""
	})
	if old := n.Transfer.States.Old()["main"]; !slices.ContainsFunc(old, func(f states.OldState) bool { return f.SetAside && f.Messages == 1 }) {
		t.Errorf("the epoch has begun before its state was set aside: %+v", old)
	}
}

// absence is a cluster of three that was formed again without s4. That server is down, and has a confirmed message that the cluster lacks.
type absence struct {
	core   *node
	there  []*node // s2, whose data the cluster has continued with, and s3
	absent server.Config
}

// newAbsence calls prepare while all servers of the cluster are down.
func newAbsence(t *testing.T, prepare func(core *node)) *absence {
	nodes := ofRelease(t, cluster.NewestLevel, 1, 3)
	core, behind, wiped, absent := nodes[0], nodes[1], nodes[2], nodes[3]
	core.apply(replace(t, testRealm, "{name: main-1, server: s1}", "{name: a, server: s2}\n      - {name: b, server: s3}\n      - {name: c, server: s4}"))
	served(t, nodes[1:]).mustPublisher("flights").stored(1, 1, bodies("safe"))
	time.Sleep(time.Second)
	behind.stop()
	served(t, nodes[2:]).mustPublisher("flights").stored(1, 1, bodies("lost"))
	absent.stop()
	stopAndEmpty(wiped)
	prepare(core)
	a := &absence{core: core, there: []*node{open(t, behind.config), open(t, wiped.config)}, absent: absent.config}
	a.force("c")
	served(t, a.there).mustPublisher("flights").stored(1, 1, bodies("newer"))
	return a
}

func stopAndEmpty(n *node) {
	n.stop()
	if err := os.RemoveAll(n.config.Data); err != nil {
		n.t.Fatal(err)
	}
}

func (a *absence) force(missing ...string) {
	a.core.until("the cluster is formed again", func() bool {
		_, err := a.core.admin.ForceQuorum(a.core.ctx(), &perdurepb.ForceQuorumRequest{Cluster: "main", Missing: missing, Confirm: true})
		return err == nil
	})
}

const advisesRecovery = "perdure cluster recover main stores those that the cluster lacks"

// The status tells of the lost message even while the server cannot write the file, and never advises a load that would replace newer messages.
func TestStatusAdvisesToRecoverFromAnAbsentService(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		a := newAbsence(t, func(*node) {})
		dir := stateDir(a.absent)
		if err := errors.Join(os.RemoveAll(dir), os.WriteFile(dir, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
		returned := open(t, a.absent)
		returned.warns("cannot set the copy aside")
		if err := os.Remove(dir); err != nil {
			t.Fatal(err)
		}
		status := returned.warns(advisesRecovery)
		for _, wrong := range []string{"cluster load", "promotion has lost"} {
			if strings.Contains(status, wrong) {
				t.Errorf("the status says %q: %s", wrong, status)
			}
		}
		returned.until("it keeps no copy", func() bool { return len(returned.Repair.KeptCopies()) == 0 })
	})
}

// In a realm that was formed again, servers save all old copies. The one that the cluster has continued with is no loss.
func TestSourceOfAnEpochHasNothingToRecover(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		a := newAbsence(t, func(core *node) {
			if err := core.Realm.FormAgain(core.ctx()); err != nil {
				t.Fatal(err)
			}
		})
		if status := a.there[0].warns("set-aside"); !strings.Contains(status, "has nothing to recover") {
			t.Errorf("the status of s2 is %s", status)
		}
	})
}

// The absent server returns to a cluster without a leader, and is there when that is formed once more.
func TestAbsentCopyOutlastsASecondForming(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		a := newAbsence(t, func(*node) {})
		time.Sleep(5 * time.Second)
		stopAndEmpty(a.there[1])
		time.Sleep(10 * time.Second)
		open(t, a.there[1].config)
		returned := open(t, a.absent)
		a.force()
		if status := returned.warns(advisesRecovery); !strings.Contains(status, "keeps 2 old messages") {
			t.Errorf("the status of s4 is %s", status)
		}
	})
}
