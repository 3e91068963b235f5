//go:build integration

package integration

import (
	"fmt"
	"strings"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
)

const readerRealm = `
realm: test
clusters:
  - name: main
    durability: async
    profile: fast
    services:
      - {name: main-1, server: s1}
      - {name: main-2, server: s2, voter: false}
      - {name: main-3, server: s3, voter: false}
    stores:
      - name: flights
        durables:
          - {name: audit, type: standard}
endpoints:
  - {name: flights, store: flights, default_durable: audit}
`

// service returns what a server says of a service of the cluster main.
func (n *node) service(name string) *perdurepb.ServiceStatus {
	n.t.Helper()
	s, err := n.admin.Status(n.ctx(), &perdurepb.StatusRequest{})
	if err != nil {
		n.t.Fatal(err)
	}
	for _, c := range s.Clusters {
		for _, svc := range c.Services {
			if svc.Name == name {
				return svc
			}
		}
	}
	return &perdurepb.ServiceStatus{}
}

// A read replica has all data, serves browsers, and neither delays publishers nor leads. It gets
// and loses its vote while the cluster runs.
func TestReadReplica(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testReadReplica)
}

func testReadReplica(t *testing.T) {
	nodes := three(t)
	nodes[0].apply(readerRealm)
	for _, n := range nodes {
		n.until("it is ready", n.Ready)
	}
	p := nodes[0].mustPublisher("flights")
	const messages = 20
	for i := range messages {
		p.stored(uint64(i+1), 1, bodies(fmt.Sprint(i)))
	}
	for i, n := range nodes {
		if got := n.mustBrowse(&perdurepb.BrowseRequest{Endpoint: "flights"}); len(got.ids) != messages || got.opened.GetServer() != n.config.Name {
			t.Errorf("server %s shows %d of %d messages, from %s", n.config.Name, len(got.ids), messages, got.opened.GetServer())
		}
		svc := n.service(fmt.Sprintf("main-%d", i+1))
		if svc.Reader != (i > 0) || svc.State != map[bool]string{true: "follower", false: "leader"}[i > 0] {
			t.Errorf("service %s: %v", svc.Name, svc)
		}
	}
	r, err := nodes[1].messages.Resolve(nodes[1].ctx(), &perdurepb.ResolveRequest{Endpoint: "flights"})
	if err != nil || len(r.Candidates) != 3 {
		t.Errorf("candidates %v: %v", r.GetCandidates(), err)
	}
	_, err = nodes[0].admin.LeadCluster(nodes[0].ctx(), &perdurepb.LeadClusterRequest{Cluster: "main", Service: "main-2"})
	wantReason(t, err, perdurepb.Reason_REASON_CANNOT_LEAD)

	nodes[0].apply(strings.ReplaceAll(readerRealm, ", voter: false", ""))
	nodes[0].until("all have a vote", func() bool { return len(nodes[0].Services.All()[0].Group.Voters()) == 3 })
	for _, n := range nodes {
		n.until("it is ready", func() bool { return n.Ready() && !n.service("main-2").Reader })
	}
	nodes[0].apply(readerRealm)
	nodes[0].until("one has a vote", func() bool { return len(nodes[0].Services.All()[0].Group.Voters()) == 1 })
	for _, n := range nodes {
		n.until("it has one service, which is ready", func() bool { return len(n.Services.All()) == 1 && n.Ready() })
		if got := n.mustBrowse(&perdurepb.BrowseRequest{Endpoint: "flights"}); len(got.ids) != messages {
			t.Errorf("server %s shows %d of %d messages", n.config.Name, len(got.ids), messages)
		}
	}

	// The cluster does not need its read replicas. The realm does: two of its core servers run.
	nodes[2].stop()
	p = leader(t, nodes[:2]).mustPublisher("flights")
	p.stored(1, 1, bodies("without a read replica"))
}

// If all services with a vote have lost their data, the cluster continues with that of a read
// replica, when an operator says so.
func TestReadReplicaSavesItsCluster(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testReadReplicaSavesItsCluster)
}

func testReadReplicaSavesItsCluster(t *testing.T) {
	nodes := three(t)
	nodes[0].apply(readerRealm)
	for _, n := range nodes {
		n.until("it is ready", n.Ready)
	}
	p := nodes[0].mustPublisher("flights")
	const messages = 20
	for i := range messages {
		p.stored(uint64(i+1), 1, bodies(fmt.Sprint(i)))
	}
	nodes[1].mustBrowse(&perdurepb.BrowseRequest{Endpoint: "flights"}) // so it has everything
	config := nodes[0].config
	config.Data = t.TempDir()
	nodes[0].stop()
	lost := open(t, config)
	lost.until("it cannot return", func() bool { return lost.service("main-1").GetState() == "fenced" })
	force := &perdurepb.ForceQuorumRequest{Cluster: "main"}
	plan, err := lost.admin.ForceQuorum(lost.ctx(), force)
	if err != nil || plan.GetSource() != "main-2" && plan.GetSource() != "main-3" {
		t.Fatalf("the cluster would continue with %v: %v", plan, err)
	}
	force.Confirm = true
	lost.until("the cluster is formed again", func() bool {
		_, err := lost.admin.ForceQuorum(lost.ctx(), force)
		return err == nil || strings.Contains(err.Error(), "has a leader")
	})
	for _, n := range []*node{lost, nodes[1], nodes[2]} {
		n.until("it has all messages again", func() bool {
			got, err := n.browse(&perdurepb.BrowseRequest{Endpoint: "flights"})
			return err == nil && len(got.ids) == messages && n.Ready()
		})
		s, err := n.admin.Status(n.ctx(), &perdurepb.StatusRequest{})
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range s.GetClusters()[0].GetOldStates() {
			if f.GetSetAside() {
				t.Errorf("server %s keeps messages that were not lost: %v", n.config.Name, f)
			}
		}
	}
	// The lost voter may have confirmed more messages, so the next id is in a new epoch.
	if id := message.ID(leader(t, []*node{lost}).mustPublisher("flights").stored(1, 1, bodies("new")).FirstId); id.Epoch() == 0 {
		t.Errorf("the next message has the id %v", id)
	}
}

// A read replica that has lost its data gets a new replica, as other services do.
func TestReadReplicaRestartsWithoutData(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testReadReplicaRestartsWithoutData)
}

func testReadReplicaRestartsWithoutData(t *testing.T) {
	nodes := three(t)
	nodes[0].apply(strings.Replace(readerRealm, "durability: async", "durability: memory", 1))
	for _, n := range nodes {
		n.until("it is ready", n.Ready)
	}
	p := nodes[0].mustPublisher("flights")
	p.stored(1, 1, bodies("a"))
	config := nodes[2].config
	nodes[2].stop()
	p.stored(2, 1, bodies("b"))
	again := open(t, config)
	again.until("it has the data", func() bool {
		got, err := again.browse(&perdurepb.BrowseRequest{Endpoint: "flights"})
		return err == nil && len(got.ids) == 2 && again.Ready()
	})
	if svc := again.service("main-3"); svc.State != "follower" || !svc.Reader {
		t.Errorf("service %v", svc)
	}
}
