//go:build integration

package integration

import (
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/realm/catalog"
)

const gateRealm = `
realm: test
sites:
  - {name: east, servers: [s1, s2, s3]}
  - {name: west, servers: [s4]}
clusters:
  - name: main
    sites: [east, west]
    standby: sync
    services: [{name: e1, server: s1}, {name: e2, server: s2}, {name: e3, server: s3}, {name: w1, server: s4}]
    stores:
      - {name: flights, durables: [{name: audit, type: standard}]}
endpoints:
  - {name: flights, store: flights, default_durable: audit}
`

const releaseAdvice = "perdure site release west"

// replicaStatus returns the status of the server's only replica.
func (n *node) replicaStatus() (st cluster.Status) {
	for _, h := range n.Services.All() {
		if h.Running() {
			st, _ = h.Group.Status(n.ctx()) // the caller asks again
		}
	}
	return st
}

// mainProblems returns the problems that the server sees in the cluster main.
func (n *node) mainProblems() string {
	n.t.Helper()
	s, err := n.admin.Status(n.ctx(), &perdurepb.StatusRequest{})
	if err != nil {
		n.t.Fatal(err)
	}
	return strings.Join(s.Clusters[0].Problems, "\n")
}

// heldLeader waits until the gate of an elected replica holds, and checks that its server tells everybody why.
func heldLeader(t *testing.T, east []*node) (n *node) {
	t.Helper()
	east[0].until("the gate holds", func() bool {
		i := slices.IndexFunc(east, func(n *node) bool { return strings.Contains(n.mainProblems(), releaseAdvice) })
		if i < 0 {
			return false
		}
		n = east[i]
		code, body := n.get("/readyz")
		_, err := n.publisher(&perdurepb.PublishOpen{Endpoint: "flights"})
		if err == nil {
			t.Fatal("a publisher gets a session")
		}
		e := reasonOf(t, err)
		return code == http.StatusServiceUnavailable && strings.Contains(body, releaseAdvice) &&
			e.Reason == perdurepb.Reason_REASON_NO_LEADER && strings.Contains(err.Error(), releaseAdvice)
	})
	return n
}

// With standby: sync, a cluster stops without its standby site. A release lets it continue, once.
func TestGateOfAStandbySite(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, testGateOfAStandbySite)
}

func testGateOfAStandbySite(t *testing.T) {
	addrs := freeAddresses(t, 4)
	nodes := make([]*node, 4)
	for i := range nodes {
		config := single(t)
		config.Name, config.ListenPeer = fmt.Sprintf("s%d", i+1), addrs[i]
		config.Core, config.Data = fmt.Sprintf("s1=%s,s2=%s,s3=%s", addrs[0], addrs[1], addrs[2]), filepath.Join(t.TempDir(), config.Name)
		nodes[i] = open(t, config)
	}
	east := nodes[:3]
	protected := func() {
		t.Helper()
		east[0].until("the gate is closed", func() bool {
			n := leader(t, east)
			return n.replicaStatus().Protected && n.mainProblems() == "" && len(n.Report.Unready()) == 0 && n.Services.All()[0].Defined()
		})
	}
	release := func() {
		t.Helper()
		c := east[0].Realm.View().Clusters[0]
		command := catalog.Release{Clusters: []catalog.Released{{Cluster: c.ID, Count: c.Releases + 1}}}
		if r, err := east[0].Realm.Submit(east[0].ctx(), command.Encode(), true); err != nil || r.Code != catalog.OK {
			t.Fatal(r, err)
		}
		east[0].until("the gate is open", func() bool { return strings.Contains(leader(t, east).mainProblems(), "confirms without site west") })
	}
	east[0].apply(gateRealm)
	protected()

	n := leader(t, east)
	p := n.mustPublisher("flights")
	p.stored(1, 1, bodies("protected"))
	nodes[3].stop()
	_ = p.stream.Send(&perdurepb.PublishRequest{Sequence: 2, Attempt: 1, Batch: bodies("held")}) // Recv tells if the stream has ended already
	for {
		r, err := p.stream.Recv()
		if len(r.GetOutcomes()) > 0 {
			t.Fatalf("without the standby site: %v", r)
		}
		if err != nil {
			if wantReason(t, err, perdurepb.Reason_REASON_OUTCOME_UNKNOWN); !strings.Contains(err.Error(), releaseAdvice) {
				t.Errorf("the publisher does not learn why it waits: %v", err)
			}
			break
		}
	}
	heldLeader(t, east)
	if _, err := n.subscriber(&perdurepb.SubscribeOpen{Endpoint: "flights", Process: 1}); err == nil {
		t.Error("a subscriber gets messages")
	}
	for _, n := range east { // no replica has applied the message, so none can deliver it
		if got := n.mustBrowse(&perdurepb.BrowseRequest{Endpoint: "flights", StaleMs: 3600_000}); len(got.ids) > 1 {
			t.Errorf("server %s shows the messages %v", n.config.Name, got.ids)
		}
	}

	release()
	n = leader(t, east)
	last := n.mustPublisher("flights").stored(1, 1, bodies("released")).FirstId
	nodes[3] = open(t, nodes[3].config)
	protected()
	if got := nodes[3].mustBrowse(&perdurepb.BrowseRequest{Endpoint: "flights"}); !slices.Contains(got.ids, last) {
		t.Errorf("the standby has the messages %v, and lacks %d", got.ids, last)
	}

	// Neither another leader nor a restart uses the old release.
	nodes[3].stop()
	i := slices.Index(east, heldLeader(t, east))
	east[i].stop()
	heldLeader(t, slices.Delete(slices.Clone(east), i, i+1))
	east[i] = open(t, east[i].config)
	east[i].until("it follows", func() bool { return east[i].replicaStatus().Leader != 0 })
	heldLeader(t, east)
	release()
	if got := leader(t, east).mustSubscriber(&perdurepb.SubscribeOpen{Endpoint: "flights", Process: 2}).receive(int(last)); got[last-1] != last {
		t.Errorf("received %v", got)
	}
}

// The log of a cluster that is formed again begins with an open gate. That must not act as a release.
func TestFormedAgainServesOnlyBehindItsGate(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, testFormedAgainServesOnlyBehindItsGate)
}

func testFormedAgainServesOnlyBehindItsGate(t *testing.T) {
	r := openSites(t, 1, "sync\n    durability: memory")
	r.protected("e")
	r.publish("e", "before", "w1")
	r.stop("e1")
	r.start("e1")
	n := r.nodes["e1"]
	n.until("the cluster has resumed", func() bool { return strings.Contains(n.log.String(), "cluster resumed with its saved state") })
	if st := n.replicaStatus(); st.Gate.Open() {
		t.Errorf("the cluster has resumed with the gate %v", st.Gate.Sets)
	}
	r.publish("e", "after", "w1")
	r.want("e", "before", "after")
}

// A new cluster begins with an open gate, too. It takes no clients before its standby site has a copy.
// A release lets it serve, also if the server there has never run.
func TestNewClusterWaitsForItsStandbySite(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, testNewClusterWaitsForItsStandbySite)
}

func testNewClusterWaitsForItsStandbySite(t *testing.T) {
	r := openSites(t, 1, "sync")
	e1 := r.nodes["e1"]
	more := replace(t, replace(t, r.document, "servers: [w1]", "servers: [w1, never], core: [w1]"), "endpoints:\n", `  - name: later
    services: [{name: later-e1, server: e1}, {name: later-never, server: never}]
    sites: [east, west]
    standby: sync
    stores: [{name: orders, durables: [{name: audit, type: standard, subjects: [a.*]}]}]
endpoints:
  - {name: orders, store: orders}
`)
	must(e1.admin.ApplyRealm(e1.ctx(), &perdurepb.ApplyRealmRequest{Document: []byte(more), NoWait: true}))
	e1.until("it says why it takes no clients", func() bool {
		_, err := e1.publisher(&perdurepb.PublishOpen{Endpoint: "orders"})
		if err == nil {
			t.Fatal("a publisher gets a session")
		}
		return strings.Contains(err.Error(), "first copy") && strings.Contains(err.Error(), releaseAdvice)
	})
	r.says("e1", "first copy")
	for _, c := range must(e1.admin.ListSites(e1.ctx(), &perdurepb.ListSitesRequest{})).GetClusters() {
		if c.GetCluster() == "later" && (!c.GetWaiting() || c.GetReleased()) {
			t.Errorf("the state is %v", c)
		}
	}
	must(e1.admin.ReleaseSite(e1.ctx(), &perdurepb.ReleaseSiteRequest{Site: "west", Cluster: "later"}))
	e1.until("it takes clients", func() bool { _, err := e1.Finder.StreamTarget("orders", 0); return err == nil })
	e1.mustPublisher("orders").stored(1, 1, bodies("released"))
}
