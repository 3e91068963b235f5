//go:build integration

package integration

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/client/backup"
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
				if c := r.nodes["e1"].Realm.View().Cluster("main"); c.Releases != 0 {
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

// The durability changes. The gate has moved to the new standbys, of which one is lost, and another has no replica yet.
// New services get their copies one after the other. But the gate needs the requests of both, so neither may wait for the other.
func TestStandbyIsLostWhileTheDurabilityChanges(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testStandbyIsLostWhileTheDurabilityChanges)
}

func testStandbyIsLostWhileTheDurabilityChanges(t *testing.T) {
	r := openSites(t, 3, "sync")
	r.protected("e")
	r.publish("e", "a", "w1", "w2", "w3")
	r.stop("w3")
	e1 := r.nodes["e1"]
	_, _ = e1.applyBriefly(replace(t, r.document, "    standby:", "    durability: async\n    standby:")) // it may wait in vain for w3
	e1.until("the gate has the new standbys", func() bool {
		c := e1.Realm.View().Cluster("main")
		h := r.leader("e").Services.LeaderHere(c.ID)
		if c.Resizing == 0 || h == nil {
			return false
		}
		sets := must(h.Group.Status(e1.ctx())).Gate.Sets
		return len(sets) == 1 && slices.Contains(sets[0], c.Standbys()[0].ReplicaID)
	})
	r.wipe("w2")
	r.stop("e1", "e2", "e3") // the next leader does not know what the lost standby had
	r.start("e1", "e2", "e3", "w2")
	time.Sleep(10 * time.Second)
	r.start("w3")

	e1 = r.nodes["e1"]
	e1.until("the change has ended", func() bool { return e1.Realm.View().Cluster("main").Resizing == 0 })
	r.ready("w1", "w2", "w3")
	r.protected("e")
	r.publish("e", "b", "w1", "w2", "w3")
	r.stop("e1", "e2", "e3")
	if done := r.nodes["w1"].promote("west"); !done.Clusters[0].Lossless {
		t.Errorf("the promotion: %v", done)
	}
	r.want("w", "a", "b")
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
	east.until("the realms have met", east.Realm.MayBeSecond)
	publish()
	r.want("w", "a", "b", "b", "b", "b")
}

// A core server of the west is down, so a switch leaves the realm in the east. All answers say so, and their advice ends it.
func TestSwitchLeavesTheRealmBehind(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testSwitchLeavesTheRealmBehind)
}

func testSwitchLeavesTheRealmBehind(t *testing.T) {
	r := openSites(t, 3, "sync")
	r.protected("e")
	e1, w1, w3 := r.nodes["e1"], r.nodes["w1"], r.nodes["w3"].Process.ServerID()
	r.stop("w3")
	e1.until("w3 is down", func() bool { return e1.Peers.Down()[w3] })
	const advice = "until these of site west run: w3; keep the former ones running; start the others, or give the site other core servers"
	if done := e1.switchSite(&perdurepb.SwitchSiteRequest{Site: "west"}); !strings.Contains(strings.Join(done.Warnings, ""), advice) {
		t.Errorf("the switch: %v", done)
	}
	time.Sleep(5 * time.Second)
	all := must(w1.admin.ListSites(w1.ctx(), &perdurepb.ListSitesRequest{}))
	east, west := all.Sites[0], all.Sites[1]
	if !east.KeepsRealm || east.GetsRealm || west.KeepsRealm || !west.GetsRealm || !strings.Contains(strings.Join(all.Warnings, ""), advice) {
		t.Errorf("the sites: %v", all)
	}

	e1.define(replace(t, r.document, "servers: [w1, w2, w3]", "servers: [w1, w2, w3], core: [w1]"))
	if done := e1.switchSite(&perdurepb.SwitchSiteRequest{Site: "west"}); len(done.Warnings) > 0 {
		t.Errorf("the second switch: %v", done)
	}
	w1.awaitCore("w1")
	r.stop("e1", "e2", "e3")
	if all = must(w1.admin.ListSites(w1.ctx(), &perdurepb.ListSitesRequest{})); all.Sites[0].KeepsRealm || !all.Sites[1].KeepsRealm || all.Sites[1].GetsRealm {
		t.Errorf("the sites: %v", all)
	}
	if done := must(w1.admin.ReleaseSite(w1.ctx(), &perdurepb.ReleaseSiteRequest{Site: "east"})); len(done.Unfinished) > 0 {
		t.Errorf("the release: %v", done)
	}
	r.publish("w", "without the east")
	r.stop("w2")
	time.Sleep(5 * time.Second)
	if done := must(w1.admin.ReleaseSite(w1.ctx(), &perdurepb.ReleaseSiteRequest{Site: "east"})); !slices.Equal(done.Unfinished, []string{"main"}) {
		t.Errorf("the release of a cluster without a leader: %v", done)
	}
}

// The old site returns, and cannot write the file for its copy. An operator gives the copy up.
func TestDiscardACopyThatIsNotSetAside(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testDiscardACopyThatIsNotSetAside)
}

func testDiscardACopyThatIsNotSetAside(t *testing.T) {
	r := openSites(t, 1, "async")
	r.publish("e", "a", "w1")
	r.stop("e1")
	r.nodes["w1"].promote("west")
	config := r.configs["e1"]
	if err := errors.Join(os.RemoveAll(stateDir(config)), os.WriteFile(stateDir(config), nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	r.start("e1")
	e1 := r.nodes["e1"]
	r.follow(2, "e1")
	var status *perdurepb.StatusResponse
	look := func() bool {
		status = must(e1.admin.Status(e1.ctx(), &perdurepb.StatusRequest{}))
		return strings.Contains(strings.Join(status.Warnings, ""), "cannot set the copy aside")
	}
	e1.until("it keeps the copy", look)
	if kept := status.SetAside; len(kept) != 1 || !kept[0].InLog || kept[0].Cluster != "main" || kept[0].Messages != 1 ||
		!strings.Contains(strings.Join(status.Warnings, ""), "perdure cluster discard main") {
		t.Fatalf("the status lists %v, and warns %q", kept, status.Warnings)
	}
	must(e1.admin.DiscardState(e1.ctx(), &perdurepb.DiscardStateRequest{Name: status.SetAside[0].File}))
	if time.Sleep(5 * time.Second); look() || len(status.SetAside) > 0 || e1.Repair.SetsAside(e1.Realm.View(), "main") {
		t.Errorf("the copy stays: %v", status)
	}
	r.publish("w", "b", "e1")
}

// applyBriefly applies a definition, and waits for its clusters as the command line does.
func (n *node) applyBriefly(document string) (*perdurepb.ApplyRealmResponse, error) {
	ctx, cancel := context.WithTimeout(n.ctx(), 10*time.Second)
	defer cancel()
	return n.admin.ApplyRealm(ctx, &perdurepb.ApplyRealmRequest{Document: []byte(document)})
}

func TestDefinitionsWithoutTheOldSite(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testDefinitionsWithoutTheOldSite)
}

func testDefinitionsWithoutTheOldSite(t *testing.T) {
	r := openSites(t, 1, "async")
	r.publish("e", "a", "w1")
	r.stop("e1")
	w1 := r.nodes["w1"]
	w1.promote("west")

	// A new cluster would begin in the site that is gone.
	withSide := func(sites string) string {
		return replace(t, r.document, "endpoints:", "  - {name: side, sites: "+sites+", stores: [{name: s}]}\nendpoints:")
	}
	_, err := w1.applyBriefly(withSide("[east, west]"))
	if e := wantReason(t, err, perdurepb.Reason_REASON_REALM_INVALID); !strings.Contains(e.String(), "write sites: [west, east]") {
		t.Errorf("the refusal: %v", e)
	}
	document := withSide("[west, east]")
	if done := must(w1.applyBriefly(document)); len(done.Unfinished) > 0 {
		t.Errorf("the new cluster: %v", done)
	}

	// After a change of its class, the old part keeps a store until both sites have the new one.
	w1.suspend()
	document = replace(t, document, "{name: flights, durables:", "{name: stays}, {name: flights, durability: memory, durables:")
	must(w1.applyBriefly(document))
	w1.resume()
	done := must(w1.applyBriefly(replace(t, document, "{name: stays}", "{name: stays, durables: [{name: late, type: standard}]}")))
	if !slices.Equal(done.Unfinished, []string{"main"}) || !strings.Contains(done.String(), "start the servers of site east, "+
		"or remove the key sites of cluster main") {
		t.Errorf("a definition that the cluster does not take: %v", done)
	}
}

// A store moves from a cluster without sites into one with sites when the east is lost. The other stores need not wait for it.
func TestResumeWithoutAStoreOfTheLostSite(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testResumeWithoutAStoreOfTheLostSite)
}

func testResumeWithoutAStoreOfTheLostSite(t *testing.T) {
	r := openSites(t, 1, "sync")
	e1, w1 := r.nodes["e1"], r.nodes["w1"]
	document := func(main, west string) string {
		text := replace(t, r.document, "stores: [", "stores: ["+main)
		return replace(t, text, "endpoints:", "  - {name: west, services: [{name: local, server: e1}], stores: [{name: q}"+west+"]}\nendpoints:")
	}
	e1.apply(document("", ", "+movedStore))
	r.protected("e")
	e1.mustPublisher("orders").stored(1, 1, bodies("moves"))
	e1.holdCopy()
	must(e1.applyBriefly(document(movedStore+", ", "")))
	w1.until("it knows the move", func() bool { return len(w1.Realm.View().Moving()) == 1 })
	r.stop("e1")
	w1.promote("west")

	w1.until("the status names the way out", func() bool {
		return strings.Contains(must(w1.admin.Status(w1.ctx(), &perdurepb.StatusRequest{})).String(), "perdure cluster resume main lets the other stores work")
	})
	w1.resume()
	r.publish("w", "a")
	if _, err := w1.Finder.StreamTarget("orders", 0); err == nil {
		t.Error("the store serves without its messages")
	}
	r.start("e1")
	w1.until("the store has arrived", func() bool { _, err := w1.Finder.StreamTarget("orders", 0); return err == nil })
	if got := w1.mustBrowse(&perdurepb.BrowseRequest{Endpoint: "orders"}).bodies; !slices.Equal(got, []string{"moves"}) {
		t.Errorf("the store has %q", got)
	}
	r.publish("w", "b")
}

// A restore into one site of two stops at a cluster with standby: sync. Its error names the release, after which a repeat ends it.
func TestRestoreWithoutTheStandbySite(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRestoreWithoutTheStandbySite)
}

func testRestoreWithoutTheStandbySite(t *testing.T) {
	r, dir := sitesWith(t, 1, 1, "standby: sync"), filepath.Join(t.TempDir(), "backup")
	e1 := r.nodes["e1"]
	from := must(e1.connectTo(e1.ClientAddr()))
	must(backup.Create(e1.ctx(), from, dir))
	_ = from.Close(e1.ctx()) // it has published nothing
	r.wipe("e1", "w1")
	r.start("e1")
	r.ready("e1")
	e1 = r.nodes["e1"]
	to := must(e1.connectTo(e1.ClientAddr()))
	defer to.Close(e1.ctx())
	if _, err := must(backup.Read(dir)).Restore(e1.ctx(), to); err == nil || !strings.Contains(err.Error(), "perdure site release west") {
		t.Fatalf("the restore: %v", err)
	}
	must(admin.New(to).ReleaseSite(e1.ctx(), "west", ""))
	must(must(backup.Read(dir)).Restore(e1.ctx(), to))
	r.want("e", "a")
}

// The source of a link is promoted while a publisher lacks a confirmation. Its message has crossed, and crosses again, as docs/operate/recovery.md says.
func TestUnconfirmedMessageCrossesAgain(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testUnconfirmedMessageCrossesAgain)
}

func testUnconfirmedMessageCrossesAgain(t *testing.T) {
	w := openWayBack(t, "{name: out, endpoint: true}", `  - name: shop
    services: [{name: shop-1, server: e1}]
    stores: [{name: far, endpoint: true, durables: [{name: d, type: standard}]}]
`, "links: [{name: down, from: out, to: far}]\n")
	c := must(w.connectTo(w.ClientAddr()+","+w.nodes["w1"].ClientAddr(), client.WithRetry(time.Minute)))
	defer c.Close(w.ctx())
	p := must(c.Publisher(w.ctx(), "out"))
	must(p.Publish(w.ctx(), &message.Message{Body: []byte("confirmed")}))
	w.part()
	networkOf(t).Set(func(from, to string) bool { return from == "e1" && to == "client" }, testnet.Link{Silent: true})
	published := make(chan error)
	go func() {
		_, err := p.Publish(w.ctx(), &message.Message{Body: []byte("twice")})
		published <- err
	}()
	time.Sleep(time.Second)
	w.nodes["w1"].promote("west")
	w.check(<-published)
	w.cut(nil)
	time.Sleep(10 * time.Second)
	w.use("e1")
	w.has("far", "confirmed twice twice")
}
