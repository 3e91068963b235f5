//go:build integration

package integration

import (
	"slices"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
)

// The old site is cut off from the new one, but still leads, and answers its clients.
func TestClientsFollowAPromotion(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, testClientsFollowAPromotion)
}

func testClientsFollowAPromotion(t *testing.T) {
	r := openSites(t, 1, "async")
	east, west := r.nodes["e1"], r.nodes["w1"]
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dial := func(addresses string) *client.Client {
		c, err := east.connectTo(addresses)
		check(err)
		t.Cleanup(func() { _ = c.Close(t.Context()) })
		return c
	}
	publish := func(c *client.Client, body string) error {
		_, err := c.Tx().Publish("flights", &message.Message{Body: []byte(body)}).Commit(east.ctx())
		return err
	}
	inWest := func(body string) bool {
		return slices.Contains(west.mustBrowse(&perdurepb.BrowseRequest{Endpoint: "flights"}).bodies, body)
	}
	both := east.ClientAddr() + "," + west.ClientAddr()
	early := dial(both)
	check(publish(early, "a"))
	r.have("a", "w1")
	sub, err := early.Subscribe(east.ctx(), "flights")
	check(err)

	r.cut(wan)
	onlyEast := dial(east.ClientAddr())
	check(publish(onlyEast, "b"))
	check(publish(onlyEast, "c"))
	sites, err := onlyEast.Admin().Sites(east.ctx())
	check(err)
	if c := sites.Clusters[0]; c.Leader != "e1" || c.LagMessages != 2 || c.LagBytes == 0 || sites.Sites[1].Servers[0].Answers {
		t.Errorf("the east alone: %+v", sites)
	}
	west.promote("west")

	// An idle subscriber has no error that would send it elsewhere.
	west.until("the subscriber has left the east", func() bool {
		s, err := onlyEast.Admin().StatusAt(east.ctx(), east.ClientAddr())
		return err == nil && s.Clusters[0].Stores[0].Durables[0].Subscribers == 0
	})
	_ = sub.Close(t.Context())
	west.until("the early client publishes in the west", func() bool { return publish(early, "d") == nil && inWest("d") })

	networkOf(t).Set(testnet.Between("client", "e1"), testnet.Link{Silent: true})
	if check(publish(dial(both), "e")); !inWest("e") {
		t.Error("a client that does not reach the east has not published in the west")
	}
	networkOf(t).Set(testnet.Between("client", "e1"), testnet.Link{})
	late := dial(both)
	west.until("a new client asks the west", func() bool {
		sites, err := late.Admin().Sites(east.ctx())
		return err == nil && sites.Server == "w1"
	})
	if check(publish(late, "f")); !inWest("f") {
		t.Error("a client that knows of the promotion has published in the east")
	}
}
