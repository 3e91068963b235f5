package cluster

import "testing"

// A group may apply the admission of a replica before its server knows where the seat is.
func TestPlaceIsKnownAfterTheAdmission(t *testing.T) {
	const learner, voter = firstAssigned, firstAssigned + 1
	none := func(uint64) bool { return false }
	seats := []Seat{{ID: 1, Replica: 1}, {ID: 2, Replica: 2, Learner: learner}, {ID: 3, Replica: voter}}
	p := newPlaces([]Member{{Replica: 1, Server: 11}, {Replica: 2}}) // the server of seat 2 has not registered
	p.heard(voter, 13)
	p.set(seats, none)
	if got := p.of(voter); got != 13 {
		t.Errorf("the replica that was heard from server 13 is on server %d", got)
	}
	p.add([]Member{{Replica: 1, Server: 11}, {Replica: 2, Server: 12}})
	if got := p.of(learner); got != 12 {
		t.Errorf("the learner of the seat on server 12 is on server %d", got)
	}
}
