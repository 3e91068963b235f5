package lostquorum

import "testing"

// The most advanced replica has a joint configuration, and a majority of both halves has its data.
func TestJointConfigurationIsElectable(t *testing.T) {
	members := map[uint64]Member{
		1: {Seat: 1, Replica: 1, Term: 1, Last: 8, Voters: []uint64{1, 2, 3}},
		2: {Seat: 2, Replica: 2, Term: 1, Last: 9, Joint: [][]uint64{{1, 2, 4}, {1, 2, 3}}},
		3: {Seat: 3, Replica: 3, Lost: true},
	}
	if !Electable(members) {
		t.Error("replicas 1 and 2 cannot elect a leader")
	}
	members[1] = Member{Seat: 1, Replica: 1, Lost: true}
	if Electable(members) {
		t.Error("replica 2 can elect itself")
	}
}
