package server

import (
	"path/filepath"
	"strings"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
)

// heldBy returns how many messages the running services of a server have.
func heldBy(n *node) (messages uint64) {
	for _, h := range n.all() {
		if h.running() {
			_ = h.group.Do(n.ctx(), func(cluster.Now) { // fails if the service ends just now
				for _, st := range h.service.Stats() {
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
	nodes := three(t)
	core := nodes[0].config.Core
	for _, name := range []string{"s4", "s5", "s6"} {
		nodes = append(nodes, auxiliary(t, name, core))
	}
	document := strings.NewReplacer("server: s1", "server: s4", "server: s2", "server: s5", "server: s3", "server: s6").Replace(threeRealm)
	nodes[0].until("the realm is formed", func() bool { return nodes[0].forming() == nil })
	for _, n := range nodes[3:] {
		n.until("it is registered", func() bool { return n.serverID() != 0 })
	}
	nodes[0].apply(document)
	for _, n := range nodes[3:] {
		n.until("it is ready", func() bool { return len(n.unready()) == 0 })
	}
	p := leader(t, nodes[3:]).mustPublisher("flights")
	for i := range 10 {
		p.stored(uint64(i+1), 1, bodies("x"))
	}
	nodes[2].stop()
	nodes[0].apply(strings.Replace(document, "durability: async", "durability: sync", 1))
	for _, n := range nodes[3:] {
		n.until("the cluster has its new durability", func() bool {
			all := n.all()
			return n.realm.view().Clusters[0].Resizing == 0 && len(all) == 1 && all[0].durability == realm.Sync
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
		out, err := nodes[2].realm.force(nodes[2].ctx(), &perdurepb.ForceQuorumRequest{Confirm: true})
		return err == nil && out.GetForced()
	})
	for _, n := range nodes[3:] {
		n.until("it knows the new realm, and has its messages", func() bool {
			return n.realm.view().Revision > 1000 && len(n.unready()) == 0 && heldBy(n) == 10
		})
	}
}

// While a cluster changes from sync to memory, its data is in the sync replicas. Their loss
// needs an operator.
func TestLossWhileTheDurabilityChanges(t *testing.T) {
	t.Parallel()
	c := &catalog.ClusterView{Name: "main", Durability: realm.Memory, Resizing: 7}
	members := map[uint64]member{}
	for i := uint64(1); i <= 3; i++ {
		c.Leaving = append(c.Leaving, catalog.ServiceView{ServerID: i, ReplicaID: i, Durability: realm.Sync})
		c.Services = append(c.Services, catalog.ServiceView{ServerID: i, ReplicaID: i + 3, Late: true, Durability: realm.Memory})
		members[i] = member{Seat: i, Replica: i, Lost: true}
		members[i+3] = member{Seat: i + 3, Replica: i + 3, Lost: true}
	}
	members[3] = member{Seat: 3, Replica: 3, Term: 2, Last: 9, Voters: []uint64{1, 2, 3}}
	if o := foresee(c, members); !o.dead || o.allowed {
		t.Errorf("two sync replicas have lost their data: %+v", o)
	}
	for i, m := range members {
		m.Allowed = i <= 3 // power was lost
		members[i] = m
	}
	if o := foresee(c, members); !o.dead || !o.allowed {
		t.Errorf("the new replicas never ran, and have lost nothing: %+v", o)
	}
}

// The majority of the core servers is lost while they are being replaced. The others are in a
// joint configuration, and elect nobody.
func TestRealmForceInAJointConfiguration(t *testing.T) {
	t.Parallel()
	server := func(name string, seat uint64) CoreServer { return CoreServer{ID: seat, Seat: seat, Name: name} }
	core := &coreServers{core: []CoreServer{server("s1", 1), server("s4", 4), server("s5", 5)}, leaving: []CoreServer{server("s2", 2), server("s3", 3)}}
	members := map[string]realmMember{"s2": {Lost: true}, "s3": {Lost: true}}
	for name, replica := range map[string]uint64{"s1": 1, "s4": 16384, "s5": 16385} {
		members[name] = realmMember{Replica: replica, Term: 2, Last: 9, Joint: true}
	}
	if _, err := weighRealmForce(core, members, nil); err != nil {
		t.Error(err)
	}
}
