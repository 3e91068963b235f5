//go:build integration

package integration

import (
	"slices"
	"sync"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/peers"
)

// The realm group can be formed again more than once: each epoch has replicas and copies of
// its own.
func TestRealmIsFormedAgainTwice(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRealmIsFormedAgainTwice)
}

func testRealmIsFormedAgainTwice(t *testing.T) {
	nodes := three(t)
	nodes[0].apply(threeRealm)
	for range 2 {
		for _, n := range nodes {
			n.until("it has a replica of the realm group", n.knowsRealmLeader)
		}
		// While the replicas end one after the other, the rest may still elect a leader. So
		// only the server with the newest record succeeds.
		nodes[0].until("the realm group is formed again", func() bool {
			return slices.ContainsFunc(nodes, func(n *node) bool { return n.Realm.FormAgain(n.ctx()) == nil })
		})
		var result catalog.Result
		nodes[1].until("the realm group has a leader", func() (ok bool) {
			r, err := nodes[1].Realm.Submit(nodes[1].ctx(), catalog.Claim{Cluster: 99}.Encode(), true)
			result = r
			return err == nil
		})
		if result.Code != catalog.Refused {
			t.Errorf("%v", result)
		}
	}
}

func (n *node) knowsRealmLeader() bool {
	g := n.Realm.Group()
	if g == nil {
		return false
	}
	leader, _ := g.Leader()
	return leader != 0
}

// A forced quorum may be interrupted after the replicas have ended. The operator then repeats the command.
func TestForceIsRepeated(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testForceIsRepeated)
}

func testForceIsRepeated(t *testing.T) {
	nodes := three(t)
	nodes[0].apply(threeRealm)
	for _, n := range nodes {
		n.until("it has a replica of the realm group", n.knowsRealmLeader)
	}
	if _, err := nodes[0].Realm.ForceGroup(nodes[0].ctx(), &perdurepb.ForceQuorumRequest{Missing: []string{"s9"}}); err == nil {
		t.Error("a server that does not exist is missing")
	}
	// The operator repeats the command on the server with the newest record.
	nodes[0].until("the realm group is formed again", func() bool {
		for _, n := range nodes { // again and again, because the first ones may get new replicas from the rest
			must(peers.Call[peers.None, []byte](peers.CallRealmEnd).Ask(n.ctx(), n.Peers, n.Process.ServerID(), peers.None{}))
		}
		return slices.ContainsFunc(nodes, func(n *node) bool {
			out, err := n.Realm.ForceGroup(n.ctx(), &perdurepb.ForceQuorumRequest{Confirm: true})
			return err == nil && out.GetForced()
		})
	})
	for _, n := range nodes {
		n.until("it is ready", func() bool { return len(n.Report.Unready()) == 0 })
	}
	// The core servers change in the next epoch too. The id of the new server is greater than
	// any replica id.
	auxiliary(t, "s4", nodes[0].config.Core)
	nodes[0].makeCore("s2", "s3", "s4")
	nodes[0].makeCore("s1", "s2", "s3")
}

// The second call must not end the group that the first has formed. Its wait must not stop the clock of a bubble.
func TestRealmIsFormedAgainByTwoCallsAtOnce(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRealmIsFormedAgainByTwoCallsAtOnce)
}

func testRealmIsFormedAgainByTwoCallsAtOnce(t *testing.T) {
	nodes := three(t)
	nodes[0].apply(threeRealm)
	for _, n := range nodes {
		n.until("it has a replica of the realm group", n.knowsRealmLeader)
	}
	time.Sleep(time.Second) // all records become equal
	var errs [2]error
	var calls sync.WaitGroup
	for i := range errs {
		calls.Go(func() { errs[i] = nodes[0].Realm.FormAgain(nodes[0].ctx()) })
	}
	if calls.Wait(); (errs[0] == nil) == (errs[1] == nil) {
		t.Errorf("exactly one call must succeed: %v", errs)
	}
	for _, n := range nodes {
		n.until("it is ready", n.Ready)
	}
}
