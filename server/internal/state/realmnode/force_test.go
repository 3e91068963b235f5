package realmnode

import (
	"strings"
	"testing"
)

// Only a realm group that cannot elect a leader is formed again, and only if the operator has
// accounted for every core server, also for those that are leaving.
func TestWeighRealmForce(t *testing.T) {
	server := func(seat uint64) CoreServer {
		return CoreServer{ID: seat, Seat: seat, Name: "s" + string(rune('0'+seat))}
	}
	five := &coreServers{core: []CoreServer{server(1), server(2), server(3), server(4), server(5)}}
	changing := &coreServers{core: []CoreServer{server(1), server(2), server(4)}, leaving: []CoreServer{server(3)}}
	whole := func(replica, last uint64, voters ...uint64) member {
		return member{Replica: replica, Term: 2, Last: last, Voters: voters}
	}
	lost := member{Lost: true}
	for name, tt := range map[string]struct {
		core            *coreServers
		members         map[string]member
		missing         []string
		source, refused string
	}{
		"three of five are lost":    {five, map[string]member{"s1": whole(1, 8, 1, 2, 3, 4, 5), "s2": whole(2, 9, 1, 2, 3, 4, 5), "s3": lost, "s4": lost, "s5": lost}, nil, "s2", ""},
		"two of five are lost":      {five, map[string]member{"s1": whole(1, 8, 1, 2, 3, 4, 5), "s2": whole(2, 9), "s3": whole(3, 9), "s4": lost, "s5": lost}, nil, "", "elects a leader by itself"},
		"one is silent":             {five, map[string]member{"s1": whole(1, 8), "s2": lost, "s3": lost, "s4": lost}, nil, "", "s5 does not answer"},
		"one is missing":            {five, map[string]member{"s1": whole(1, 8), "s2": lost, "s3": lost, "s4": lost}, []string{"s5"}, "s1", ""},
		"three are missing":         {five, map[string]member{"s1": whole(1, 8), "s2": lost}, []string{"s3", "s4", "s5"}, "", "only 2 of 5"},
		"one knows a leader":        {five, map[string]member{"s1": {Leader: true}}, []string{"s2", "s3", "s4", "s5"}, "", "has a leader"},
		"nothing is left":           {five, map[string]member{"s1": lost, "s2": lost, "s3": lost, "s4": lost, "s5": lost}, nil, "", "no core server has a record"},
		"one that leaves votes":     {changing, map[string]member{"s1": whole(1, 8, 1, 2, 3), "s2": lost, "s3": whole(3, 9, 1, 2, 3), "s4": lost}, nil, "", "elects a leader by itself"},
		"one that leaves is silent": {changing, map[string]member{"s1": whole(1, 8, 1, 2, 3), "s2": lost, "s4": lost}, nil, "", "s3 does not answer"},
	} {
		out, err := weighForce(tt.core, tt.members, tt.missing)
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

// The majority of the core servers is lost while they are being replaced. The others are in a
// joint configuration, and elect nobody.
func TestRealmForceInAJointConfiguration(t *testing.T) {
	t.Parallel()
	server := func(name string, seat uint64) CoreServer { return CoreServer{ID: seat, Seat: seat, Name: name} }
	core := &coreServers{core: []CoreServer{server("s1", 1), server("s4", 4), server("s5", 5)}, leaving: []CoreServer{server("s2", 2), server("s3", 3)}}
	members := map[string]member{"s2": {Lost: true}, "s3": {Lost: true}}
	for name, replica := range map[string]uint64{"s1": 1, "s4": 16384, "s5": 16385} {
		members[name] = member{Replica: replica, Term: 2, Last: 9, Joint: true}
	}
	if _, err := weighForce(core, members, nil); err != nil {
		t.Error(err)
	}
}
