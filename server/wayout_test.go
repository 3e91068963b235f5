package server

import (
	"os"
	"strings"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
)

// wipe stops servers, and deletes their data.
func (r *twoSites) wipe(names ...string) {
	r.t.Helper()
	r.stop(names...)
	for _, name := range names {
		if err := os.RemoveAll(r.configs[name].Data); err != nil {
			r.t.Fatal(err)
		}
	}
}

// The standbys return empty. The cluster continues without a release, and a promotion then loses nothing.
func TestEmptyStandbysNeedNoRelease(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ east, west string }{{"e1", "w1"}, {"e1 e2 e3", "w1 w2 w3"}} {
		t.Run(c.west, func(t *testing.T) {
			t.Parallel()
			testnet.Bubble(t, func(t *testing.T) {
				east, west := strings.Fields(c.east), strings.Fields(c.west)
				r := openSites(t, len(east), "sync")
				r.protected("e")
				r.publish("e", "a", west...)
				r.wipe(west...)
				time.Sleep(5 * time.Second)
				r.start(west...)
				r.ready(west...)
				r.protected("e")
				r.publish("e", "b", west...)
				if c := r.nodes["e1"].realm.View().Cluster("main"); c.Releases != 0 {
					t.Errorf("%d releases", c.Releases)
				}
				r.stop(east...)
				if done := r.nodes["w1"].promote("west"); !done.Clusters[0].Lossless {
					t.Errorf("the promotion: %v", done)
				}
				r.want("w", "a", "b")
			})
		})
	}
}

// After a switch, the former primary returns empty, and founds a second realm. That has the same promotion number.
func TestClientsLeaveAnEmptyRealm(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testClientsLeaveAnEmptyRealm)
}

func testClientsLeaveAnEmptyRealm(t *testing.T) {
	r := openSites(t, 1, "async")
	r.publish("e", "a", "w1")
	west := r.nodes["w1"]
	west.switchSite(&perdurepb.SwitchSiteRequest{Site: "west"})
	r.wipe("e1")
	r.cut(wan)
	r.start("e1")
	r.ready("e1")
	east := r.nodes["e1"]
	networkOf(t).Set(testnet.Between("client", "w1"), testnet.Link{Latency: 20 * time.Millisecond}) // the empty realm answers first
	publish := func() {
		t.Helper()
		for _, addresses := range []string{east.ClientAddr() + "," + west.ClientAddr(), west.ClientAddr() + "," + east.ClientAddr()} {
			c := must(west.connectTo(addresses))
			if _, err := c.Tx().Publish("flights", &message.Message{Body: []byte("b")}).Commit(west.ctx()); err != nil {
				t.Errorf("with %s: %v", addresses, err)
			}
			_ = c.Close(t.Context())
		}
	}
	publish()

	// The second realm even gets the definition, but it hears that another one claims its server.
	east.apply(strings.ReplaceAll(r.document, "w1", "w9"))
	networkOf(t).Set(testnet.Between("e1", "w1"), testnet.Link{})
	east.until("the realms have met", east.realm.MayBeSecond)
	publish()
	r.want("w", "a", "b", "b", "b", "b")
}
