package recovery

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
