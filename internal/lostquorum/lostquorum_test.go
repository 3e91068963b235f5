package lostquorum

import "testing"

// Two new replicas have got their votes. After a restart of all servers, they do not know that yet.
func TestReplicasThatOnlySeemStranded(t *testing.T) {
	c := Cluster{Seats: []Seat{{ID: 1}, {ID: 2}, {ID: 3}}}
	members := map[uint64]Member{1: {Seat: 1, Replica: 11, Stranded: true}, 2: {Seat: 2, Replica: 12, Stranded: true}}
	if OnlyStranded(c, members) {
		t.Error("they end before the third server has answered")
	}
	if members[3] = (Member{Seat: 3, Replica: 3, Replays: true, Voters: []uint64{1, 2, 3}}); OnlyStranded(c, members) {
		t.Error("they end before the third replica has applied its log")
	}
	if members[3] = (Member{Seat: 3, Replica: 3, Joint: [][]uint64{{3, 11, 12}, {2, 3, 11}}}); OnlyStranded(c, members) {
		t.Error("they end, although they can elect the third replica in its joint configuration")
	}
	if members[3] = (Member{Seat: 3, Replica: 3, Joint: [][]uint64{{2, 3, 11}, {1, 2, 3}}}); !OnlyStranded(c, members) {
		t.Error("they stay, although half of the joint configuration has no majority")
	}
	if members[3] = (Member{Seat: 3, Replica: 3, Voters: []uint64{1, 2, 3}}); !OnlyStranded(c, members) {
		t.Error("they stay, although they can never get a vote")
	}
}

// After a switch, the only voter is a service that has joined late. It returns with an empty directory.
func TestEmptyLateMajorityNeedsAnOperator(t *testing.T) {
	c := Cluster{Seats: []Seat{{ID: 2, Late: true}, {ID: 1, Reader: true}}}
	members := map[uint64]Member{1: {Seat: 1, Replica: 1, Term: 2, Last: 9}, 2: {Seat: 2, Replica: 2, Lost: true}}
	if o := Assess(c, members); !o.Dead || o.Allowed {
		t.Errorf("its disk may only be unmounted: %+v", o)
	}
	c = Cluster{Seats: []Seat{{ID: 1}, {ID: 2, Late: true}, {ID: 3}}}
	members[1], members[3] = Member{Seat: 1, Replica: 1, Lost: true, Allowed: true, Term: 2, Last: 9}, Member{Seat: 3, Replica: 3, Term: 2, Last: 9}
	if o := Assess(c, members); !o.Dead || !o.Allowed {
		t.Errorf("a power cut, while one service has never run: %+v", o)
	}
}
