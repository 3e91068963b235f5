//go:build integration

package integration

import (
	"context"
	"slices"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
)

const otherServices = "      - {name: main-2, server: s2}\n      - {name: main-3, server: s3}\n"

// A client keeps its lock and its place while the cluster grows, is suspended, and stops its leader.
func TestSeatsOutlastMaintenance(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testSeatsOutlastMaintenance)
}

func testSeatsOutlastMaintenance(t *testing.T) {
	nodes := three(t)
	document := replace(t, threeRealm, "    services:", "    client_timeout: 2m\n    services:")
	nodes[0].apply(replace(t, document, otherServices, ""))
	ctx := nodes[0].ctx()
	c := must(nodes[0].connectTo(nodes[0].ClientAddr() + "," + nodes[1].ClientAddr() + "," + nodes[2].ClientAddr()))
	defer func() { _ = c.Close(context.Background()) }() // the checks are done
	lock, group := must(c.Lock(ctx, "flights", "L")), must(c.Group(ctx, "flights", "G"))
	fences := []client.Fence{lock.Fence(), must(group.AwaitActive(ctx))}
	seated := func() *node {
		nodes[0].until("the seats have their streams at the leader", func() bool { return lock.Err() != nil || len(leader(t, nodes).joins()) == 2 })
		return leader(t, nodes)
	}
	check := func(after string) {
		seated()
		for _, f := range fences {
			if _, err := c.Tx().Publish("flights", &message.Message{}).Fenced(f).Commit(ctx); err != nil || lock.Err() != nil {
				t.Fatalf("after %s: %v; lock: %v", after, err, lock.Err())
			}
		}
	}
	nodes[0].apply(document)
	nodes[0].until("the leader has moved", func() bool {
		_, err := leader(t, nodes).admin.LeadCluster(ctx, &perdurepb.LeadClusterRequest{Cluster: "main", Service: "main-2"})
		return err == nil
	})
	check("a resize and a move")
	nodes[0].until("the cluster is suspended", func() bool {
		_, err := leader(t, nodes).admin.SuspendCluster(ctx, &perdurepb.SuspendClusterRequest{Cluster: "main"})
		return err == nil
	})
	stopped := seated()
	stopped.stop()
	nodes = slices.DeleteFunc(nodes, func(n *node) bool { return n == stopped })
	nodes[0].until("the cluster is resumed", func() bool {
		_, err := seated().admin.ResumeCluster(ctx, &perdurepb.ResumeClusterRequest{Cluster: "main"})
		return err == nil
	})
	check("a suspension and a shutdown")
}

// A holder resumes while the cluster waits for a new server that is down.
func TestSeatResumesBesideASilentServer(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testSeatResumesBesideASilentServer)
}

func testSeatResumesBesideASilentServer(t *testing.T) {
	nodes := three(t)
	n := nodes[0]
	n.apply(replace(t, threeRealm, otherServices, ""))
	first := n.mustSit(&perdurepb.JoinRequest{Lock: true, Name: "L", Member: 1, Stream: 1})
	silent := nodes[2].Process.ServerID()
	nodes[2].stop()
	n.until("the cluster has the new server", func() bool {
		_, _ = n.admin.ApplyRealm(n.ctx(), &perdurepb.ApplyRealmRequest{Document: []byte(threeRealm), File: "test.yaml"}) // the realm may have no leader yet
		target, err := n.Finder.Resolve("flights")
		return err == nil && target.Cluster.Servers()[silent] != ""
	})
	n.Peers.Announced.Record(silent, nil) // as if it had never answered
	if again := n.mustSit(&perdurepb.JoinRequest{Lock: true, Name: "L", Member: 1, Stream: 2, Resume: true}); again.place.Token != first.place.Token {
		t.Errorf("token %d, want %d", again.place.Token, first.place.Token)
	}
}
