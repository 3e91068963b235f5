package repairplan

import (
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm/catalog"
	"github.com/perdure/perdure/server/internal/state/hosted"
)

// A change stalls only if no new replica gets more of its copy.
func TestStall(t *testing.T) {
	c := &catalog.ClusterView{Resizing: 2, Services: []catalog.ServiceView{{Name: "m1", ServerName: "s4", ReplicaID: 2}}}
	const learner = catalog.MaxReplica + 1
	var s hosted.Stall
	now := time.Unix(1, 0)
	for i, step := range []struct {
		match    uint64
		snapshot bool
		want     string
	}{
		{match: 10}, {match: 20}, {match: 20, want: "service m1 on server s4 does not get its copy"},
		{match: 20, snapshot: true}, {match: 20, snapshot: true},
		{match: 100}, {match: 200, want: "do not confirm it"}, // clients continue, and the change does not
	} {
		now = now.Add(hosted.StallTimeout)
		stage, awaits := Progress(c, &cluster.Status{
			Seats: []cluster.Seat{{ID: 1, Replica: 1}, {ID: 2, Replica: 2, Learner: learner, Until: 100}},
			Match: map[uint64]uint64{learner: step.match}, Heard: map[uint64]bool{learner: true}, Snapshot: map[uint64]bool{learner: step.snapshot},
		}, now)
		s.Note(now, stage, awaits)
		if got := strings.Join(s.Problems(now, "it"), ""); !strings.Contains(got, step.want) || (got == "") != (step.want == "") {
			t.Errorf("step %d: %q, want %q", i, got, step.want)
		}
	}
}

func TestNewServicesCopyInTurn(t *testing.T) {
	c := &catalog.ClusterView{Services: []catalog.ServiceView{{ReplicaID: 2, Late: true}, {ReplicaID: 3, Late: true}, {ReplicaID: 4, Late: true}}}
	const first, second = catalog.MaxReplica + 1, catalog.MaxReplica + 2
	seats := []cluster.Seat{{ID: 2, Replica: 2, Learner: first, Until: 100}, {ID: 3, Replica: 3, Learner: second, Until: 100}}
	for name, step := range map[string]struct {
		seat        uint64
		heard, want bool // the leader hears the first learner; the seat must wait
	}{
		"a new seat, while another one copies":      {4, true, true},
		"a new seat, while another one starts":      {4, false, true},
		"a lost learner, while another one copies":  {3, true, true},
		"a lost learner, while another one is lost": {3, false, false},
	} {
		if err := CopiesFirst(c, &cluster.Status{Seats: seats, Heard: map[uint64]bool{first: step.heard}}, nil, step.seat); (err != nil) != step.want {
			t.Errorf("%s: %v, want to wait = %v", name, err, step.want)
		}
	}
}
