//go:build integration

package integration

import (
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
)

// lost returns the messages of SiteLost as store:body, in the order of the alphabet, and its warnings.
func (n *node) lost(m *perdurepb.SiteLostRequest) (found []string, warnings string, err error) {
	stream, err := n.admin.SiteLost(n.ctx(), m)
	for err == nil {
		var r *perdurepb.SiteLostResponse
		r, err = stream.Recv()
		if warnings += strings.Join(r.GetWarnings(), "\n"); r.GetDelivery() == nil {
			continue
		}
		batch := must(message.ParseBatch(r.Batch))
		if ids := r.Delivery.Ids; len(ids) != 2 || int(ids[1]-ids[0])+1 != batch.Count() {
			n.t.Errorf("ids %v for %d messages", ids, batch.Count())
		}
		for i := range batch.Count() {
			found = append(found, fmt.Sprintf("%s:%s", r.Store, must(batch.Body(i))))
		}
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	slices.Sort(found)
	return found, warnings, err
}

// wantLost waits until SiteLost has no warnings, and compares its messages.
func (n *node) wantLost(m *perdurepb.SiteLostRequest, want ...string) {
	n.t.Helper()
	n.until("the old site has set everything aside", func() bool {
		got, warnings, err := n.lost(m)
		if err != nil || warnings != "" {
			return false
		}
		if !slices.Equal(got, want) {
			n.t.Fatalf("lost of %v: %q, want %q", m, got, want)
		}
		return true
	})
}

// serving waits for the server of a site that serves an endpoint.
func (r *twoSites) serving(site, endpoint string) (found *node) {
	r.t.Helper()
	r.leader(site).until("site "+site+" serves "+endpoint, func() bool {
		for name, n := range r.nodes {
			if t, err := n.Finder.StreamTarget(endpoint, 0); err == nil && name[:1] == site && t.Service.Revision.Load() == n.Realm.View().Revision {
				found = n
			}
		}
		return found != nil
	})
	return found
}

// post publishes in a site, and returns the first id.
func (r *twoSites) post(site, endpoint string, texts ...string) message.ID {
	r.t.Helper()
	return message.ID(r.serving(site, endpoint).mustPublisher(endpoint).stored(1, 1, bodies(texts...)).FirstId)
}

// holds waits until servers have exactly these messages.
func (r *twoSites) holds(endpoint, want string, names ...string) {
	r.t.Helper()
	for _, name := range names {
		r.nodes[name].until(endpoint+" has "+want, func() bool {
			got, err := r.nodes[name].browse(&perdurepb.BrowseRequest{Endpoint: endpoint})
			return err == nil && strings.Join(got.bodies, " ") == want
		})
	}
}

// with adds a store to the cluster main, and has the east record that.
func (r *twoSites) with(name, durability string) {
	r.document = replace(r.t, r.document, "stores: [", fmt.Sprintf("stores: [{name: %s, durability: %s, endpoint: true, durables: [{name: d, type: standard}]}, ", name, durability))
	r.nodes["e1"].define(r.document)
}

func (n *node) token() uint64 {
	x := n.mustSit(&perdurepb.JoinRequest{Endpoint: "quick", Lock: true, Name: "L", Member: n.Process.NextID(), Stream: 1, Steal: true})
	x.cancel()
	return x.place.Token
}

func TestOldSiteReturnsWithWhatOnlyItHad(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testOldSiteReturnsWithWhatOnlyItHad)
}

func testOldSiteReturnsWithWhatOnlyItHad(t *testing.T) {
	r := openSites(t, 1, "async")
	e1, w1 := r.nodes["e1"], r.nodes["w1"]
	main := &perdurepb.SiteLostRequest{Cluster: "main"}
	_, _, err := w1.lost(main)
	wantRefusal(t, err, siteRefused, "no site of the realm was promoted")
	r.with("quick", "memory")
	r.with("slow", "async")
	r.post("e", "quick", "q1")
	r.post("e", "slow", "s1")
	p := e1.mustPublisher("flights")
	p.stored(1, 1, bodies("f1"))
	for endpoint, want := range map[string]string{"quick": "q1", "slow": "s1", "flights": "f1"} {
		r.holds(endpoint, want, "w1")
	}

	r.cut(wan)
	p.stored(2, 1, bodies("f2", "f3"))
	late := e1.mustPublisher("flights")
	r.post("e", "quick", "q2")
	r.document = replace(t, r.document, "clusters:\n", `clusters:
  - {name: side, sites: [east, west], services: [{name: side-e, server: e1}, {name: side-w, server: w1}], stores: [{name: aside, endpoint: true, durables: [{name: d, type: standard}]}]}
`)
	r.document = replace(t, r.document, "{name: flights, durables", "{name: added, endpoint: true, durables: [{name: d, type: standard}]}, {name: flights, durables")
	e1.define(r.document)
	r.post("e", "added", "a1")
	r.post("e", "aside", "x1")

	w1.promote("west")
	for session, want := range map[*perdurepb.PublishOpened]uint64{p.opened: 1, late.opened: 0} {
		again := must(r.leader("w").publisher(&perdurepb.PublishOpen{Endpoint: "flights", Session: session.Session, Epoch: session.Epoch, Lineage: session.Lineage, CrossesForks: true})).opened
		if !again.Crossed || again.LastSequence != want || again.Lineage != session.Lineage || len(again.Forks) != 1 || again.Forks[0].LastId != 1 {
			t.Errorf("a publisher of which the west has %d batches learns %v", want, again)
		}
	}
	first, token := r.post("w", "quick", "q3"), r.serving("w", "quick").token()
	if old := e1.token(); first.Epoch() == 0 || token <= old {
		t.Errorf("the west continues with id %v and token %d; the east has token %d", first, token, old)
	}
	_, _, err = w1.lost(main)
	wantRefusal(t, err, siteRefused, "have not returned yet, and may have lost messages that no other server has: e1")

	r.cut(nil)
	w1.wantLost(main, "added:a1", "flights:f2", "flights:f3", "quick:q2")
	e1.wantLost(&perdurepb.SiteLostRequest{Cluster: "main", Store: "quick", Promotion: 2}, "quick:q2")
	w1.wantLost(&perdurepb.SiteLostRequest{Cluster: "main/memory"}, "quick:q2")
	w1.wantLost(&perdurepb.SiteLostRequest{Cluster: "side"}, "aside:x1")
	_, _, err = w1.lost(&perdurepb.SiteLostRequest{Cluster: "none"})
	wantReason(t, err, perdurepb.Reason_REASON_NO_SUCH_CLUSTER)
	_, _, err = w1.lost(&perdurepb.SiteLostRequest{Cluster: "main", Store: "none"})
	wantReason(t, err, perdurepb.Reason_REASON_NO_SUCH_STORE)
	files := must(filepath.Glob(filepath.Join(stateDir(e1.config), "*.site-2-*")))
	status := must(e1.admin.Status(e1.ctx(), &perdurepb.StatusRequest{})).String()
	if len(files) != 4 || !strings.Contains(status, "perdure site lost side exports") || slices.ContainsFunc(files, func(f string) bool { return !strings.Contains(status, filepath.Base(f)) }) {
		t.Errorf("files %q; status %s", files, status)
	}

	// The part in memory is formed again, from its standby.
	r.holds("quick", "q1 q3", "e1")
	r.stop("w1")
	r.start("w1")
	r.holds("quick", "q1 q3", "w1", "e1")
	w1 = r.nodes["w1"]
	w1.until("it is resumed", func() bool { return w1.Realm.View().Cluster("main/memory").StateHash == "" })
	if id, next := r.post("w", "quick", "q4"), w1.token(); id.Epoch() <= first.Epoch() || next <= token {
		t.Errorf("id %v follows %v, token %d follows %d", id, first, next, token)
	}
	w1.wantLost(main, "added:a1", "flights:f2", "flights:f3", "quick:q2")

	damaged := files[slices.IndexFunc(files, func(f string) bool { return strings.HasPrefix(filepath.Base(f), "side.") })]
	if err := os.Truncate(damaged, must(os.Stat(damaged)).Size()-10); err != nil {
		t.Fatal(err)
	}
	_, _, err = w1.lost(&perdurepb.SiteLostRequest{Cluster: "side"})
	wantRefusal(t, err, perdurepb.Reason_REASON_FILE_FAILED, "the export is incomplete")
}

// The west does not know that a cluster without sites has deleted a store, so its promotion defines that store again.
func TestRevivedStoreGetsNewIDs(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRevivedStoreGetsNewIDs)
}

func testRevivedStoreGetsNewIDs(t *testing.T) {
	r := openSites(t, 1, "async")
	const near = ", {name: near, endpoint: true}"
	r.document = replace(t, r.document, "clusters:\n", "clusters:\n  - {name: local, services: [{name: l, server: e1}], stores: [{name: other}"+near+"]}\n")
	e1, w1 := r.nodes["e1"], r.nodes["w1"]
	e1.define(r.document)
	first := r.post("e", "near", "n1")
	r.publish("e", "a", "w1")
	w1.until("it knows the store", func() bool { return w1.Realm.View().Cluster("local") != nil })
	r.cut(wan)
	e1.define(replace(t, r.document, near, ""))
	e1.until("it has deleted the store", func() bool {
		v := e1.Realm.View()
		local := v.Cluster("local")
		return len(local.Stores) == 1 && e1.Services.Of(local.ID)[0].Revision.Load() == v.Revision
	})
	promotion := w1.promote("west").Promotion
	r.cut(nil)
	e1.until("it has the store again", func() bool {
		v := e1.Realm.View()
		target, err := e1.Finder.StreamTarget("near", 0)
		return err == nil && v.Promotions.Number() == promotion && target.Service.Revision.Load() == v.Revision
	})
	if id := message.ID(e1.mustPublisher("near").stored(1, 1, bodies("n2")).FirstId); id <= first {
		t.Errorf("the store has given id %v, and now gives %v", first, id)
	}
}

// The standby's log has a store that its view of the realm lacks.
func TestPromotedViewLacksAStore(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testPromotedViewLacksAStore)
}

func testPromotedViewLacksAStore(t *testing.T) {
	r := openSites(t, 1, "async")
	r.publish("e", "a", "w1")
	if err := r.nodes["w1"].Realm.SaveView(); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(r.configs["w1"].Data, "realm.view")
	old := must(os.ReadFile(file))
	r.with("added", "sync")
	r.post("e", "added", "a1")
	r.holds("added", "a1", "w1")
	r.stop("w1")
	r.stop("e1")
	if err := os.WriteFile(file, old, 0o600); err != nil {
		t.Fatal(err)
	}
	r.start("w1")
	w1 := r.nodes["w1"]
	w1.until("it knows the realm", func() bool { return w1.Realm.Forming() == nil })
	w1.promote("west")
	r.post("w", "flights", "b")
	if aside := w1.Transfer.States.Old()["main"]; len(aside) != 1 || !slices.Contains(w1.Transfer.States.StoresOf(aside[0].File), "added") || aside[0].Messages == 0 {
		t.Errorf("the west has set aside %+v", aside)
	}
	r.start("e1")
	w1.wantLost(&perdurepb.SiteLostRequest{Cluster: "main"}, "added:a1")
}

func TestLoserOfAConflictIsSetAside(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testLoserOfAConflictIsSetAside)
}

func testLoserOfAConflictIsSetAside(t *testing.T) {
	r := openSites(t, 1, "async")
	r.publish("e", "a", "w1")
	r.cut(wan)
	r.publish("e", "e1")
	r.nodes["w1"].promote("west")
	r.publish("w", "w1")
	r.stop("e1")
	r.start("e1")
	e1 := r.nodes["e1"]
	e1.until("it knows the realm", func() bool { return e1.Realm.View() != nil })
	e1.promote("east")
	r.publish("e", "e2")
	r.cut(nil)
	e1.until("it hears of the conflict", func() bool { return e1.Realm.Heard()[1] == 2 })
	r.follow(e1.promote("east").Promotion, "e1", "w1")
	r.want("e", "a", "e1", "e2")
	e1.wantLost(&perdurepb.SiteLostRequest{Cluster: "main"}, "flights:w1")
}

// w3 is down during the promotion, or has lost its copy in memory.
func TestServicesThatAreNotKept(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	for _, absent := range []bool{true, false} {
		t.Run(fmt.Sprint("absent=", absent), func(t *testing.T) {
			t.Parallel()
			testnet.Bubble(t, func(t *testing.T) {
				r := openSites(t, 3, "async")
				r.with("quick", "memory")
				r.post("e", "quick", "q1")
				r.holds("quick", "q1", "w1", "w2", "w3")
				r.publish("e", "a", "w1", "w2", "w3")
				r.cut(func(a, b string) bool { return wan(a, b) && a != "w3" && b != "w3" })
				r.publish("e", "b")
				r.holds("flights", "a b", "w3")
				r.cut(wan)
				r.publish("e", "c")
				r.stop("w3", "e1", "e2", "e3")
				w1, want, lost := r.nodes["w1"], "a d", []string{"flights:b", "flights:c"}
				if !absent {
					r.start("w3")
					w3 := r.nodes["w3"]
					w1.until("it reaches w3", func() bool { id := w3.Process.ServerID(); return id != 0 && !w1.Peers.Down()[id] })
					want, lost = "a b d", lost[1:]
				}
				promotion := w1.promote("west").Promotion
				r.post("w", "flights", "d")
				r.post("w", "quick", "q2")
				if n := logs([]*node{w1, r.nodes["w2"]}, "sending snapshot"); absent && n > 0 {
					t.Errorf("the kept replicas needed %d snapshots", n)
				}
				if absent {
					r.start("w3")
				}
				r.follow(promotion, "w1", "w2", "w3")
				r.stop("w1") // so w3 must have its votes
				r.holds("flights", want, "w2", "w3")
				r.holds("quick", "q1 q2", "w2", "w3")

				w2 := r.nodes["w2"]
				r.cut(nil)
				r.start("e1")
				w2.until("e1 has set its copy aside", func() bool {
					_, warnings, err := w2.lost(&perdurepb.SiteLostRequest{Cluster: "main"})
					return err == nil && strings.Contains(warnings, "no other server has: e2, e3;")
				})
				r.start("e2", "e3")
				w2.wantLost(&perdurepb.SiteLostRequest{Cluster: "main"}, lost...)
			})
		})
	}
}

// A state from a promoted realm raises the floor of tokens, so they do not fall when the cluster loses that state.
func TestLoadRaisesTheFloorOfTokens(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testLoadRaisesTheFloorOfTokens)
}

func testLoadRaisesTheFloorOfTokens(t *testing.T) {
	r := openSites(t, 1, "async")
	r.publish("e", "a", "w1")
	r.stop("e1")
	w1 := r.nodes["w1"]
	w1.promote("west")
	r.leader("w").suspend()
	file, _, _ := w1.save(&perdurepb.SaveClusterRequest{})
	n := start(t, "realm: other\nclusters: [{name: main, services: [{name: m, server: s1}], stores: [{name: flights, durables: [{name: audit, type: standard}]}]}]")
	n.suspend()
	must(n.load(&perdurepb.LoadOpen{Cluster: "main"}, file))
	if got, want := n.Realm.View().TokenFloor(), w1.Realm.View().TokenFloor(); got != want {
		t.Errorf("the floor is %d, want %d", got, want)
	}
}

var promotedBacklog = flag.Int("promoted-backlog", 10, "MiB of messages in TestPromotionWithABacklog, which logs its times")

// The file of the old site has more than one piece.
func TestPromotionWithABacklog(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, testPromotionWithABacklog)
}

func testPromotionWithABacklog(t *testing.T) {
	r := openSites(t, 1, "async")
	r.with("big", "async")
	p, w1 := r.serving("e", "big").mustPublisher("big"), r.nodes["w1"]
	const inBatch, inFlight = 32, 32 // a MiB
	texts, body := make([]string, inBatch), make([]byte, 1<<10)
	for n := range *promotedBacklog * inFlight {
		for i := range texts {
			must(rand.Read(body))
			texts[i] = string(body)
		}
		p.send(uint64(n+1), 1, bodies(texts...))
		for i := 0; (n+1)%inFlight == 0 && i < inFlight; i++ {
			if o := p.outcome(); o.Error != nil {
				t.Fatal(o.Error)
			}
		}
	}
	applied := func(n *node) uint64 {
		return must(n.Services.Of(n.Realm.View().Cluster("main/async").ID)[0].Group.Status(n.ctx())).Applied
	}
	last := applied(r.nodes["e1"])
	w1.until("it has the backlog", func() bool { return w1.Ready() && applied(w1) >= last })
	r.cut(wan)
	r.post("e", "big", "lost")
	r.stop("e1")

	began := time.Now()
	w1.promote("west")
	p = r.serving("w", "big").mustPublisher("big")
	p.stored(1, 1, bodies("new"))
	t.Log("first publish after", time.Since(began))
	if forks := p.opened.Forks; len(forks) != 1 || forks[0].LastId != uint64(*promotedBacklog*inBatch*inFlight) {
		t.Errorf("forks %v", forks)
	}
	r.cut(nil)
	r.start("e1")
	w1.wantLost(&perdurepb.SiteLostRequest{Cluster: "main"}, "big:lost")
	t.Log("lost messages exported after", time.Since(began))
}
