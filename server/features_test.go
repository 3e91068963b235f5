//go:build integration

package server

import (
	"slices"
	"testing"

	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/base/peers"
)

// A new leader may never have asked the old one for its features. If the cluster uses rules
// already, that does not keep it from using them further.
func TestNewLeaderInfersFeatures(t *testing.T) { testnet.Bubble(t, testNewLeaderInfersFeatures) }

func testNewLeaderInfersFeatures(t *testing.T) {
	nodes := three(t)
	var leader *node
	nodes[0].until("the realm has a leader", func() bool {
		for _, n := range nodes {
			if g := n.realm.Group(); g != nil && g.Leads() {
				leader = n
			}
		}
		return leader != nil
	})
	for _, n := range nodes {
		n.until("the servers know each other", func() bool {
			for _, o := range nodes {
				if o != n && !n.peers.Announced.HasHeard(o.process.ServerID(), o.process.Incarnation) {
					return false
				}
			}
			return true
		})
	}
	leader.apply(`realm: test
clusters:
  - name: main
    services: [{name: m1, server: s1}, {name: m2, server: s2}, {name: m3, server: s3}]
    stores: [{name: kept, retention: {time: 1h}}]
endpoints: [{name: kept, store: kept}]
`)
	id := leader.realm.View().Clusters[0].ID
	next := func(old *node) (found *node) {
		leader.until("the cluster has a leader", func() bool {
			for _, n := range nodes {
				if list := n.services.Of(id); n != old && len(list) > 0 && list[0].Group != nil && list[0].Group.Leads() && list[0].Defined() {
					found = n
				}
			}
			return found != nil
		})
		return found
	}
	old := next(nil)
	for _, n := range nodes {
		n.peers.Announced.Forget(old.process.ServerID())
	}
	old.stop()
	n := next(old)
	if err := n.finder.RequireDurables(n.ctx(), n.realm.View().ClusterByID(id)); err != nil {
		t.Error(err)
	}
}

// A view has a new server before the transport does, and before that server knows its own id. The
// server must not count as one of an earlier release meanwhile.
func TestJoiningServerAnnouncesItsFeatures(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testJoiningServerAnnouncesItsFeatures)
}

func testJoiningServerAnnouncesItsFeatures(t *testing.T) {
	addrs := freeAddresses(t, 2)
	config := single(t)
	config.Core, config.ListenPeer = "s1="+addrs[0], addrs[0]
	n := open(t, config)
	n.apply(testRealm)

	// s2 cannot call s1, so it never learns the id that the test registers for it.
	config.Name, config.ListenPeer, config.Data = "s2", addrs[1], t.TempDir()
	networkOf(t).Set(testnet.OneWay("s2", "s1"), testnet.Link{Cut: true})
	joining := open(t, config)
	register := func(name string) {
		s := joining.realm.Registration()
		s.Name = name
		if r, err := n.realm.Submit(n.ctx(), catalog.Register{Server: s}.Encode(), true); err != nil || r.Code != catalog.OK {
			t.Fatal(r, err)
		}
		n.until("the view has it", func() bool { _, ok := n.realm.View().Server(name); return ok })
	}
	lacking := func() peers.Lack {
		return n.peers.Lacking(n.ctx(), peers.FeatureLevel(1), n.realm.Everyone(n.realm.View()), peers.AskAlways)
	}
	register("s2")
	n.until("s2 answers without an id", func() bool { return len(lacking()) == 0 })
	n.apply(replace(t, testRealm, "{name: audit, type: standard}", "{name: audit, type: standard}\n          - {name: some, type: standard, subjects: [a.*]}"))

	register("s3") // at the address of s2, which must not answer for it
	if got := lacking(); !slices.Equal(got, peers.Lack{"s3"}) {
		t.Errorf("%v lack the level, want s3", got)
	}
}
