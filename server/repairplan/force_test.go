package repairplan

import (
	"cmp"
	"strings"
	"testing"

	"github.com/perdure/perdure/internal/lostquorum"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/realm/catalog"
)

// A cluster is formed again only if it has no majority and every service is accounted for.
func TestWeighForce(t *testing.T) {
	whole := func(last uint64) lostquorum.Member {
		return lostquorum.Member{Term: 2, Last: last, Voters: []uint64{1, 2, 3}}
	}
	lost := lostquorum.Member{Lost: true}
	for _, tc := range []struct {
		name    string
		members map[uint64]lostquorum.Member
		missing []string
		source  string
		refused string
	}{
		{"two of three are lost", map[uint64]lostquorum.Member{1: lost, 2: whole(9), 3: lost}, nil, "b", ""},
		{"the most advanced of two", map[uint64]lostquorum.Member{1: whole(9), 2: whole(10), 3: lost}, nil, "", "elects a leader by itself"},
		{"all are lost", map[uint64]lostquorum.Member{1: lost, 2: lost, 3: lost}, nil, "", ""},
		{"one is lost and one missing", map[uint64]lostquorum.Member{1: lost, 2: whole(9)}, []string{"c"}, "b", ""},
		{"one is silent", map[uint64]lostquorum.Member{1: lost, 2: whole(9)}, nil, "", "do not answer, and may have newer messages: c; start"},
		{"one is lost, and one has a new replica without a vote", map[uint64]lostquorum.Member{1: lost, 2: whole(9), 3: {Replica: 99, Term: 2, Last: 5, Voters: []uint64{1, 2, 3}}}, nil, "b", ""},
		{"two are missing", map[uint64]lostquorum.Member{1: whole(9)}, []string{"b", "c"}, "", "only 1 of 3"},
		{"one that answers is called missing", map[uint64]lostquorum.Member{1: lost, 2: whole(9), 3: lost}, []string{"c"}, "", "not missing"},
		{"one knows a leader", map[uint64]lostquorum.Member{1: lost, 2: {Leader: true}, 3: lost}, nil, "", "has a leader"},
		{"an unknown service", map[uint64]lostquorum.Member{}, []string{"d"}, "", "no service"},
	} {
		for seat, m := range tc.members {
			m.Seat, m.Replica = seat, cmp.Or(m.Replica, seat)
			tc.members[seat] = m
		}
		out, err := WeighForce(clusterOf(3), tc.members, tc.missing)
		switch {
		case tc.refused != "":
			if err == nil || !strings.Contains(err.Error(), tc.refused) {
				t.Errorf("%s: %v", tc.name, err)
			}
		case err != nil:
			t.Errorf("%s: %v", tc.name, err)
		case out.GetSource() != tc.source || len(out.GetMembers()) != 3:
			t.Errorf("%s: %v", tc.name, out)
		}
	}
}

// While a cluster gets other services, old ones may still have the majority.
func TestWeighForceWhileResizing(t *testing.T) {
	c := clusterOf(3)
	c.Resizing = 2
	for i := range c.Services {
		c.Services[i].ServerID = uint64(i) + 1
	}
	c.Leaving = []catalog.ServiceView{{Name: "old", ServerName: "on-old", ServerID: 4, ReplicaID: 4}}
	members := map[uint64]lostquorum.Member{1: {Seat: 1, Lost: true}, 2: {Seat: 2, Lost: true}, 3: {Seat: 3, Lost: true}}
	if _, err := WeighForce(c, members, nil); err == nil || !strings.Contains(err.Error(), "on-old") {
		t.Errorf("the old service does not answer: %v", err)
	}
	members[4] = lostquorum.Member{Seat: 4, Replica: 4, Term: 1, Last: 9, Voters: []uint64{1, 2, 4}}
	if _, err := WeighForce(c, members, nil); err == nil || !strings.Contains(err.Error(), "server on-old has the newest messages") {
		t.Errorf("no server of the next epoch has the newest messages: %v", err)
	}
	// A service that leaves knows only the configuration before the last one.
	members[5] = lostquorum.Member{Seat: 5, Replica: 5, Term: 1, Last: 8, Voters: []uint64{4, 5, 9}}
	if lostquorum.Electable(members) {
		t.Error("the majority of an earlier configuration elects a leader")
	}
	delete(members, 5)
	c.Services[2].ServerID = 4
	if out, err := WeighForce(c, members, nil); err != nil || out.GetSource() != "old" {
		t.Errorf("%v: %v", out, err)
	}
}

// A read replica counts for no majority. It must be accounted for, and the cluster can continue
// with its data.
func TestWeighForceWithReadReplica(t *testing.T) {
	c := clusterOf(3)
	c.Readers = []catalog.ServiceView{{Name: "reader", ServerName: "on-reader", ServerID: 4, ReplicaID: 4, Reader: true, Late: true}}
	lost := func(seat uint64) lostquorum.Member { return lostquorum.Member{Seat: seat, Replica: seat, Lost: true} }
	reader := lostquorum.Member{Seat: 4, Replica: 77, Term: 2, Last: 9, Voters: []uint64{1, 2, 3}}
	for _, tc := range []struct {
		name    string
		members map[uint64]lostquorum.Member
		missing []string
		source  string
		refused string
	}{
		{"only the read replica has data", map[uint64]lostquorum.Member{1: lost(1), 2: lost(2), 3: lost(3), 4: reader}, nil, "reader", ""},
		{"the read replica is silent", map[uint64]lostquorum.Member{1: lost(1), 2: lost(2), 3: lost(3)}, nil, "", "may have newer messages: reader"},
		{"it is gone for good", map[uint64]lostquorum.Member{1: lost(1), 2: lost(2), 3: lost(3)}, []string{"reader"}, "", ""},
		{"it does not replace a missing service", map[uint64]lostquorum.Member{1: lost(1), 4: reader}, []string{"b", "c"}, "", "only 1 of 3"},
	} {
		out, err := WeighForce(c, tc.members, tc.missing)
		switch {
		case tc.refused != "" && (err == nil || !strings.Contains(err.Error(), tc.refused)), tc.refused == "" && err != nil:
			t.Errorf("%s: %v", tc.name, err)
		case err == nil && (out.GetSource() != tc.source || len(out.GetMembers()) != 4):
			t.Errorf("%s: %v", tc.name, out)
		}
	}
	if o := Assess(c, map[uint64]lostquorum.Member{1: {Seat: 1}, 2: {Seat: 2}, 3: lost(3), 4: lost(4)}); o.Dead {
		t.Error("a lost read replica counts as a lost vote")
	}
}

// While a cluster changes from sync to memory, its data is in the sync replicas. Their loss
// needs an operator.
func TestLossWhileTheDurabilityChanges(t *testing.T) {
	t.Parallel()
	c := &catalog.ClusterView{Name: "main", Durability: realm.Memory, Resizing: 7}
	members := map[uint64]lostquorum.Member{}
	for i := uint64(1); i <= 3; i++ {
		c.Leaving = append(c.Leaving, catalog.ServiceView{ServerID: i, ReplicaID: i, Durability: realm.Sync})
		c.Services = append(c.Services, catalog.ServiceView{ServerID: i, ReplicaID: i + 3, Late: true, Durability: realm.Memory})
		members[i] = lostquorum.Member{Seat: i, Replica: i, Lost: true}
		members[i+3] = lostquorum.Member{Seat: i + 3, Replica: i + 3, Lost: true}
	}
	members[3] = lostquorum.Member{Seat: 3, Replica: 3, Term: 2, Last: 9, Voters: []uint64{1, 2, 3}}
	if o := Assess(c, members); !o.Dead || o.Allowed {
		t.Errorf("two sync replicas have lost their data: %+v", o)
	}
	for i, m := range members {
		m.Allowed = i <= 3 // power was lost
		members[i] = m
	}
	if o := Assess(c, members); !o.Dead || !o.Allowed {
		t.Errorf("the new replicas never ran, and have lost nothing: %+v", o)
	}
}

func clusterOf(services int) *catalog.ClusterView {
	c := &catalog.ClusterView{Name: "main", Durability: realm.Sync}
	for i := range services {
		name := string(rune('a' + i))
		c.Services = append(c.Services, catalog.ServiceView{Name: name, ServerName: "on-" + name, ReplicaID: uint64(i) + 1})
	}
	return c
}

// With standby: sync, the missing standbys could be promoted while the new group confirms without them.
func TestWeighForceWithSites(t *testing.T) {
	c := &catalog.ClusterView{
		Name: "main", Active: "east", StandbySite: "west", Standby: realm.StandbySync,
		Services: []catalog.ServiceView{{Name: "e", ReplicaID: 1, ServerID: 1}},
		Readers:  []catalog.ServiceView{{Name: "w", ReplicaID: 2, ServerID: 2, Reader: true, Standby: true}},
	}
	lost, standby := lostquorum.Member{Seat: 1, Replica: 1, Lost: true}, lostquorum.Member{Seat: 2, Replica: 9, Term: 1, Last: 5, Voters: []uint64{1}}
	if out, err := WeighForce(c, map[uint64]lostquorum.Member{1: lost, 2: standby}, nil); err != nil || out.GetSource() != "w" {
		t.Errorf("with the standby: %v, %v", out, err)
	}
	if _, err := WeighForce(c, map[uint64]lostquorum.Member{2: standby}, []string{"e"}); err == nil || !strings.Contains(err.Error(), "perdure site promote west") {
		t.Errorf("without the active site: %v", err)
	}
	if _, err := WeighForce(c, map[uint64]lostquorum.Member{1: lost}, []string{"w"}); err == nil || !strings.Contains(err.Error(), "gone for good, perdure site promote east") {
		t.Errorf("without the standby: %v", err)
	}
	c.Standby = realm.StandbyAsync
	if _, err := WeighForce(c, map[uint64]lostquorum.Member{1: lost}, []string{"w"}); err != nil {
		t.Errorf("without the standby, with async: %v", err)
	}
}
