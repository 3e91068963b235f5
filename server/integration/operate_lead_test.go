//go:build integration

package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/server/internal/control/placement"
)

// lead asks a server to make a service of cluster main the leader.
func (n *node) lead(service string) (*perdurepb.LeadClusterResponse, error) {
	n.t.Helper()
	return n.admin.LeadCluster(n.ctx(), &perdurepb.LeadClusterRequest{Cluster: "main", Service: service})
}

// leaderIs reports whether a server knows that another one leads cluster main.
func (n *node) leaderIs(other *node) bool {
	return n.Finder.Leader(n.Realm.View().Cluster("main")).GetServer() == other.config.Name
}

// A leader hands over to the service that the operator names, and names the new leader.
// It keeps the leadership of a cluster that somebody saves or loads, and does not give it
// to a service that cannot take it.
func TestLeadCluster(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testLeadCluster)
}

func testLeadCluster(t *testing.T) {
	nodes := three(t)
	nodes[0].apply(threeRealm)
	for _, n := range nodes {
		n.until("it is ready", func() bool { return len(n.Report.Unready()) == 0 })
	}
	first := leader(t, nodes)
	var to *node
	for _, n := range nodes {
		if n != first {
			to = n
		}
	}
	p := first.mustPublisher("flights")
	p.stored(1, 1, bodies("a"))
	service := "main-" + strings.TrimPrefix(to.config.Name, "s")
	c := first.Realm.View().Cluster("main")

	end := first.Services.Occupied.Begin(c.ID, "saved")
	_, err := first.lead(service)
	if e := wantReason(t, err, perdurepb.Reason_REASON_CANNOT_LEAD); !strings.Contains(e.Message, "is being saved") {
		t.Errorf("refused: %s", e.Message)
	}
	end()
	first.until("it has handed over", func() bool {
		r, err := first.lead(service)
		if err != nil { // it did not learn of the new leader in time
			wantReason(t, err, perdurepb.Reason_REASON_NOT_LEADER)
			return first.leaderIs(to)
		}
		return r.Server == to.config.Name
	})
	if e := reasonOf(t, p.end()); e.Leader.GetServer() != to.config.Name {
		t.Errorf("the publisher is sent to %v", e.Leader)
	}
	to.until("it leads", func() bool {
		r, err := to.lead(service)
		return err == nil && r.Server == to.config.Name
	})
	p, err = to.publisher(&perdurepb.PublishOpen{Endpoint: "flights", Session: p.opened.Session})
	if err != nil || p.opened.LastSequence != 1 {
		t.Fatalf("resumed %v: %v", p, err)
	}
	p.stored(2, 1, bodies("b"))

	first.stop()
	to.until("it knows that the server is down", func() bool { return to.Peers.Down()[first.Process.ServerID()] })
	_, err = to.lead("main-" + strings.TrimPrefix(first.config.Name, "s"))
	if e := wantReason(t, err, perdurepb.Reason_REASON_CANNOT_LEAD); !strings.Contains(e.Message, "does not run") {
		t.Errorf("refused: %s", e.Message)
	}
	_, err = to.lead("main-9")
	wantReason(t, err, perdurepb.Reason_REASON_INVALID_ARGUMENT)
}

// A preferred service gets the leadership back by itself.
func TestPreferredServiceLeads(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testPreferredServiceLeads)
}

func testPreferredServiceLeads(t *testing.T) {
	nodes := three(t)
	nodes[0].apply(replace(t, threeRealm, "server: s2}", "server: s2, prefer: true}"))
	preferred := nodes[1]
	leads := func() bool {
		r, err := preferred.lead("main-2")
		return err == nil && r.Server == "s2"
	}
	preferred.until("it leads", leads)
	p := preferred.mustPublisher("flights")
	p.stored(1, 1, bodies("a"))
	nodes[0].until("s1 leads", func() bool {
		for _, n := range nodes {
			if r, err := n.lead("main-1"); err == nil {
				if r.Preferred != "main-2" {
					t.Errorf("the answer does not name the preferred service: %v", r)
				}
				return true
			}
		}
		return false
	})
	for _, n := range nodes {
		n.Leaders.Steady.Store(1) // not 30 s
	}
	v := preferred.Realm.View().Cluster("main")
	preferred.until("it leads again", func() bool { return preferred.Services.Of(v.ID)[0].Group.Leads() })
}

// If one server leads all clusters, the others take some of them.
func TestLeadersSpread(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, testLeadersSpread)
}

func testLeadersSpread(t *testing.T) {
	nodes := three(t)
	document := "realm: test\nclusters:\n"
	for i := range 6 {
		document += fmt.Sprintf("  - name: c%d\n    durability: async\n    services: [{name: a, server: s1}, {name: b, server: s2}, {name: c, server: s3}]\n    stores: [{name: st%[1]d}]\n", i)
	}
	nodes[0].apply(document)
	v := nodes[0].Realm.View()
	leads := func() []int {
		out := make([]int, len(nodes))
		for _, c := range v.Clusters {
			for i, n := range nodes {
				if h := n.Services.Of(c.ID); len(h) == 1 && h[0].Running() && h[0].Group.Leads() {
					out[i]++
				}
			}
		}
		return out
	}
	nodes[0].until("s1 leads all clusters", func() bool {
		for _, c := range v.Clusters {
			for _, n := range nodes[1:] {
				if h := n.Services.Of(c.ID); len(h) == 1 && h[0].Running() && h[0].Group.Leads() {
					_ = h[0].Group.HandOver(n.ctx(), map[uint64]int{c.Services[0].ReplicaID: 1}) // it is tried again
				}
			}
		}
		return leads()[0] == 6
	})
	for _, n := range nodes {
		n.Leaders.Steady.Store(1) // not 30 s
	}
	nodes[0].until("each server leads two clusters", func() bool { return slices.Equal(leads(), []int{2, 2, 2}) })
}

// The server that spreads the leaders learns which of them an operator chose.
func TestChosenLeaderIsReported(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testChosenLeaderIsReported)
}

func testChosenLeaderIsReported(t *testing.T) {
	nodes := three(t)
	nodes[0].apply(threeRealm)
	nodes[0].until("the choice is reported", func() bool {
		for _, n := range nodes {
			_, err := n.lead("main-1")
			parts, failed := peers.Call[peers.None, []placement.Part](peers.CallParts).Ask(n.ctx(), n.Peers, n.Process.ServerID(), peers.None{})
			if err == nil && failed == nil && len(parts) == 1 && parts[0].Term != 0 && parts[0].Chosen == parts[0].Term {
				return true
			}
		}
		return false
	})
}

// The leader says how far a service is that does not hear it.
func TestStatusOfMissingServices(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testStatusOfMissingServices)
}

func testStatusOfMissingServices(t *testing.T) {
	nodes := three(t)
	nodes[0].apply(threeRealm)
	for _, n := range nodes {
		n.until("it is ready", func() bool { return len(n.Report.Unready()) == 0 })
	}
	first := leader(t, nodes)
	gone := slices.IndexFunc(nodes, func(n *node) bool { return n != first })
	nodes[gone].stop()
	p := first.mustPublisher("flights")
	p.stored(1, 1, bodies("a"))
	r, err := first.admin.Status(first.ctx(), &perdurepb.StatusRequest{})
	if err != nil {
		t.Fatal(err)
	}
	var commit uint64
	for _, svc := range r.Clusters[0].Services {
		commit = max(commit, svc.Commit)
	}
	if svc := r.Clusters[0].Services[gone]; svc.Matched == 0 || svc.Matched >= commit || svc.State != "unknown" {
		t.Errorf("the missing service has %d of %d entries: %v", svc.Matched, commit, svc)
	}
}

// The server that spreads the leaders may hear of an election before it hears that an operator asked for it.
func TestChosenLeaderRefusesToBeSpread(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testChosenLeaderRefusesToBeSpread)
}

func testChosenLeaderRefusesToBeSpread(t *testing.T) {
	nodes := three(t)
	nodes[0].apply(threeRealm)
	old := leader(t, nodes)
	c := old.Realm.View().Cluster("main")
	from := slices.Index(nodes, old)
	to := (from + 1) % len(nodes)
	old.until("the leadership has moved", func() bool {
		return slices.ContainsFunc(nodes, func(n *node) bool {
			_, err := n.lead(c.Services[to].Name)
			return err == nil
		})
	})
	chosen := nodes[to]
	chosen.until("it leads", func() bool { return chosen.Services.LeaderHere(c.ID) != nil })
	_, term := chosen.Services.Of(c.ID)[0].Group.Leader()
	move := placement.Move{Cluster: c.ID, From: chosen.Process.ServerID(), To: c.Services[from].ReplicaID, Term: term}
	if _, err := peers.Call[placement.Move, peers.None](peers.CallMove).Ask(old.ctx(), old.Peers, move.From, move); err == nil {
		t.Error("the chosen leader has handed over")
	}
}

// An operator chooses a service, and the leader refuses. That service may still win the next term. It does not count as chosen then.
func TestRefusedChoiceDoesNotCount(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRefusedChoiceDoesNotCount)
}

func testRefusedChoiceDoesNotCount(t *testing.T) {
	nodes := three(t)
	nodes[0].apply(threeRealm)
	old := leader(t, nodes)
	c := old.Realm.View().Cluster("main")
	from := slices.Index(nodes, old)
	to := (from + 1) % len(nodes)
	end := old.Services.Occupied.Begin(c.ID, "saved")
	if _, err := old.lead(c.Services[to].Name); err == nil {
		t.Fatal("the leader has handed over while the cluster is saved")
	}
	end()
	for _, heir := range []int{to, from} {
		old.until("the leadership is spread to "+c.Services[heir].Name, func() bool {
			for _, n := range nodes {
				if h := n.Services.LeaderHere(c.ID); h != nil && n != nodes[heir] {
					_, term := h.Group.Leader()
					move := placement.Move{Cluster: c.ID, From: n.Process.ServerID(), To: c.Services[heir].ReplicaID, Term: term}
					_, _ = peers.Call[placement.Move, peers.None](peers.CallMove).Ask(n.ctx(), n.Peers, move.From, move) // tried again
				}
			}
			return nodes[heir].Services.LeaderHere(c.ID) != nil
		})
	}
}

// The replicas campaign in the order of their weights, also after a change of the weights.
func TestWeightsRankTheReplicas(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, testWeightsRankTheReplicas)
}

func testWeightsRankTheReplicas(t *testing.T) {
	n := open(t, single(t))
	for _, c := range []struct{ weights, ranks [3]int }{{[3]int{1, 10, 5}, [3]int{2, 0, 1}}, {[3]int{9, 2, 3}, [3]int{0, 2, 1}}} {
		var services []string
		for i, weight := range c.weights {
			services = append(services, fmt.Sprintf("- {name: main-%d, server: s1, weight: %d}", i+1, weight))
		}
		n.apply(replace(t, testRealm, "- {name: main-1, server: s1}", strings.Join(services, "\n      ")))
		n.until(fmt.Sprint("the ranks are ", c.ranks), func() bool {
			ranks := map[string]int{}
			for _, h := range n.Services.All() {
				if !h.Running() {
					return false
				}
				s, err := h.Group.Status(n.ctx())
				if err != nil {
					return false // new weights restart the group
				}
				ranks[h.Name] = s.Rank
			}
			return len(ranks) == 3 && [3]int{ranks["main-1"], ranks["main-2"], ranks["main-3"]} == c.ranks
		})
	}
}

// A service with weight 0 that wins an election serves no clients, and hands the leadership on.
func TestServiceWithoutWeightYields(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testServiceWithoutWeightYields)
}

func testServiceWithoutWeightYields(t *testing.T) {
	n := start(t, `realm: test
clusters:
  - name: main
    durability: memory
    services: [{name: a, server: s1}, {name: b, server: s1}, {name: c, server: s1, weight: 0}]
    stores: [{name: flights, endpoint: true}]
`)
	c := n.Realm.View().Cluster("main")
	light := n.Services.At(c.ID, c.Services[2].ReplicaID)
	n.until("nothing is handed on", func() bool { return n.Leaders.Yielding.Begin(c.ID) })
	n.until("c leads", func() bool {
		if h := n.Services.LeaderHere(c.ID); h != nil && h != light {
			_ = h.Group.HandOver(n.ctx(), map[uint64]int{light.Seat: 1}) // the next round tries again
		}
		return n.Services.LeaderHere(c.ID) == light
	})
	_, err := n.publisher(&perdurepb.PublishOpen{Endpoint: "flights"})
	wantReason(t, err, perdurepb.Reason_REASON_NO_LEADER)
	_, err = n.lead("c")
	wantReason(t, err, perdurepb.Reason_REASON_CANNOT_LEAD)
	n.Leaders.Yielding.End(c.ID)
	n.Leaders.Elected.Send()
	n.until("another service takes clients", func() bool {
		_, err := n.publisher(&perdurepb.PublishOpen{Endpoint: "flights"})
		return err == nil
	})
}
