//go:build integration

package integration

import (
	"strings"
	"testing"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/fault"
)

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
		s := joining.Realm.Registration()
		s.Name = name
		if r, err := n.Realm.Submit(n.ctx(), catalog.Register{Server: s}.Encode(), true); err != nil || r.Code != catalog.OK {
			t.Fatal(r, err)
		}
		n.until("the view has it", func() bool { _, ok := n.Realm.View().Server(name); return ok })
	}
	lacking := func() *fault.Fault {
		return n.Peers.LackLevel(n.ctx(), cluster.NewestLevel, n.Realm.Everyone(n.Realm.View()), "the test")
	}
	register("s2")
	n.until("s2 answers without an id", func() bool { return lacking() == nil })

	register("s3") // at the address of s2, which must not answer for it
	if got := lacking(); got == nil || !strings.Contains(got.Text, "answered: s3;") {
		t.Errorf("%v lack the level, want s3", got)
	}
}
