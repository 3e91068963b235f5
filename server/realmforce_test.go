package server

import (
	"slices"
	"strings"
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/realm/catalog"
)

// The realm group can be formed again more than once: each epoch has replicas and copies of
// its own.
func TestRealmIsFormedAgainTwice(t *testing.T) {
	t.Parallel()
	nodes := three(t)
	nodes[0].apply(threeRealm)
	for range 2 {
		for _, n := range nodes {
			n.until("it has a replica of the realm group", func() bool { return n.realm.group() != nil && n.realm.member().Leader })
		}
		members := map[string]realmMember{}
		for _, n := range nodes {
			members[n.config.Name] = n.realm.member()
		}
		// While the replicas end one after the other, the rest may still elect a leader. So
		// only the server with the newest record succeeds.
		nodes[0].until("the realm group is formed again", func() bool {
			return slices.ContainsFunc(nodes, func(n *node) bool { return n.realm.formAgain(n.ctx(), members) == nil })
		})
		var result catalog.Result
		nodes[1].until("the realm group has a leader", func() (ok bool) {
			r, err := nodes[1].realm.submit(nodes[1].ctx(), catalog.Claim{Cluster: 99}.Encode(), true)
			result = r
			return err == nil
		})
		if result.Code != catalog.Refused {
			t.Errorf("%v", result)
		}
	}
}

// Before a core server reads the state for the next epoch, the replicas of all core servers that
// answer end for good. Otherwise an old majority could still commit something.
func TestForceEndsAllReplicas(t *testing.T) {
	t.Parallel()
	nodes := three(t)
	nodes[0].apply(threeRealm)
	var source *realmNode
	for _, n := range nodes {
		n.until("it has a replica of the realm group", func() bool { return n.realm.member().Leader })
	}
	tries := 0
	nodes[0].until("all replicas end", func() bool { // only the server with the newest record succeeds
		source = nodes[tries%len(nodes)].realm
		tries++
		members := map[string]realmMember{}
		for _, n := range nodes {
			members[n.config.Name] = n.realm.member()
		}
		source.epochs.Lock()
		defer source.epochs.Unlock()
		err := source.endReplicas(nodes[0].ctx(), members)
		if err != nil && !strings.Contains(err.Error(), "newer record") {
			t.Fatal(err)
		}
		return err == nil
	})
	for _, n := range nodes {
		log, err := n.engines.log(syncEngine, n.realm.copy(n.realm.replica()))
		if err != nil || log.MayHaveForgotten() == nil || n.realm.group() != nil {
			t.Errorf("the replica of %s has not ended: %v", n.config.Name, err)
		}
	}
	if _, err := source.force(nodes[0].ctx(), &perdurepb.ForceQuorumRequest{Missing: []string{"s9"}}); err == nil {
		t.Error("a server that does not exist is missing")
	}
	// The operator repeats the command on the server with the newest record.
	nodes[0].until("the realm group is formed again", func() bool {
		return slices.ContainsFunc(nodes, func(n *node) bool {
			out, err := n.realm.force(n.ctx(), &perdurepb.ForceQuorumRequest{Confirm: true})
			return err == nil && out.GetForced()
		})
	})
	for _, n := range nodes {
		n.until("it is ready", func() bool { return len(n.unready()) == 0 })
	}
	// The core servers change in the next epoch too. The id of the new server is greater than
	// any replica id.
	auxiliary(t, "s4", nodes[0].config.Core)
	nodes[0].makeCore("s2", "s3", "s4")
	nodes[0].makeCore("s1", "s2", "s3")
}

// Only a realm group that cannot elect a leader is formed again, and only if the operator has
// accounted for every core server, also for those that are leaving.
func TestWeighRealmForce(t *testing.T) {
	server := func(seat uint64) CoreServer {
		return CoreServer{ID: seat, Seat: seat, Name: "s" + string(rune('0'+seat))}
	}
	five := &coreServers{core: []CoreServer{server(1), server(2), server(3), server(4), server(5)}}
	changing := &coreServers{core: []CoreServer{server(1), server(2), server(4)}, leaving: []CoreServer{server(3)}}
	whole := func(replica, last uint64, voters ...uint64) realmMember {
		return realmMember{Replica: replica, Term: 2, Last: last, Voters: voters}
	}
	lost := realmMember{Lost: true}
	for name, tt := range map[string]struct {
		core            *coreServers
		members         map[string]realmMember
		missing         []string
		source, refused string
	}{
		"three of five are lost":    {five, map[string]realmMember{"s1": whole(1, 8, 1, 2, 3, 4, 5), "s2": whole(2, 9, 1, 2, 3, 4, 5), "s3": lost, "s4": lost, "s5": lost}, nil, "s2", ""},
		"two of five are lost":      {five, map[string]realmMember{"s1": whole(1, 8, 1, 2, 3, 4, 5), "s2": whole(2, 9), "s3": whole(3, 9), "s4": lost, "s5": lost}, nil, "", "elects a leader by itself"},
		"one is silent":             {five, map[string]realmMember{"s1": whole(1, 8), "s2": lost, "s3": lost, "s4": lost}, nil, "", "s5 does not answer"},
		"one is missing":            {five, map[string]realmMember{"s1": whole(1, 8), "s2": lost, "s3": lost, "s4": lost}, []string{"s5"}, "s1", ""},
		"three are missing":         {five, map[string]realmMember{"s1": whole(1, 8), "s2": lost}, []string{"s3", "s4", "s5"}, "", "only 2 of 5"},
		"one knows a leader":        {five, map[string]realmMember{"s1": {Leader: true}}, []string{"s2", "s3", "s4", "s5"}, "", "has a leader"},
		"nothing is left":           {five, map[string]realmMember{"s1": lost, "s2": lost, "s3": lost, "s4": lost, "s5": lost}, nil, "", "no core server has a record"},
		"one that leaves votes":     {changing, map[string]realmMember{"s1": whole(1, 8, 1, 2, 3), "s2": lost, "s3": whole(3, 9, 1, 2, 3), "s4": lost}, nil, "", "elects a leader by itself"},
		"one that leaves is silent": {changing, map[string]realmMember{"s1": whole(1, 8, 1, 2, 3), "s2": lost, "s4": lost}, nil, "", "s3 does not answer"},
	} {
		out, err := weighRealmForce(tt.core, tt.members, tt.missing)
		switch {
		case tt.refused != "":
			if err == nil || !strings.Contains(err.Error(), tt.refused) {
				t.Errorf("%s: %v", name, err)
			}
		case err != nil || out.GetSource() != tt.source:
			t.Errorf("%s: %v, %v", name, out, err)
		}
	}
}
