//go:build integration

package integration

import (
	"path/filepath"
	"strings"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/realm"
)

// heldBy returns how many messages the running services of a server have.
func heldBy(n *node) (messages uint64) {
	for _, h := range n.Services.All() {
		if h.Running() {
			_ = h.Group.Do(n.ctx(), func(cluster.Now) { // fails if the service ends just now
				for _, st := range h.Core.Stats() {
					messages += st.Messages
				}
			})
		}
	}
	return messages
}

// The realm is formed again from the record of a core server that was down while a cluster
// changed its durability. So the record names replicas that the cluster does not have any more.
// The servers of the cluster know the later one, and must not delete their messages.
func TestForcedRealmContinuesTheLatestRecord(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testForcedRealmContinuesTheLatestRecord)
}

func testForcedRealmContinuesTheLatestRecord(t *testing.T) {
	nodes := three(t)
	core := nodes[0].config.Core
	for _, name := range []string{"s4", "s5", "s6"} {
		nodes = append(nodes, auxiliary(t, name, core))
	}
	document := strings.NewReplacer("server: s1", "server: s4", "server: s2", "server: s5", "server: s3", "server: s6").Replace(threeRealm)
	nodes[0].until("the realm is formed", func() bool { return nodes[0].Realm.Forming() == nil })
	for _, n := range nodes[3:] {
		n.until("it is registered", func() bool { return n.Process.ServerID() != 0 })
	}
	nodes[0].apply(document)
	for _, n := range nodes[3:] {
		n.until("it is ready", func() bool { return len(n.Report.Unready()) == 0 })
	}
	p := leader(t, nodes[3:]).mustPublisher("flights")
	for i := range 10 {
		p.stored(uint64(i+1), 1, bodies("x"))
	}
	nodes[2].stop()
	nodes[0].apply(strings.Replace(document, "durability: async", "durability: sync", 1))
	for _, n := range nodes[3:] {
		n.until("the cluster has its new durability", func() bool {
			all := n.Services.All()
			return n.Realm.View().Clusters[0].Resizing == 0 && len(all) == 1 && all[0].Durability == realm.Sync
		})
	}
	for i := range 2 {
		nodes[i].stop()
		config := nodes[i].config
		config.Data = filepath.Join(t.TempDir(), "empty")
		nodes[i] = open(t, config)
	}
	nodes[2] = open(t, nodes[2].config)
	nodes[2].until("the realm is formed again", func() bool {
		out, err := nodes[2].Realm.ForceGroup(nodes[2].ctx(), &perdurepb.ForceQuorumRequest{Confirm: true})
		return err == nil && out.GetForced()
	})
	for _, n := range nodes[3:] {
		n.until("it knows the new realm, and has its messages", func() bool {
			return n.Realm.View().Revision > 1000 && len(n.Report.Unready()) == 0 && heldBy(n) == 10
		})
	}
}
