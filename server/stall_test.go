package server

import (
	"slices"
	"strings"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm/catalog"
)

// A change stalls only if no new replica gets more of its copy.
func TestStall(t *testing.T) {
	c := &catalog.ClusterView{Resizing: 2, Services: []catalog.ServiceView{{Name: "m1", ServerName: "s4", ReplicaID: 2}}}
	const learner = catalog.MaxReplica + 1
	var s stall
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
		now = now.Add(stallPatience)
		stage, awaits := resizeStage(c, &cluster.Status{
			Seats: []cluster.Seat{{ID: 1, Replica: 1}, {ID: 2, Replica: 2, Learner: learner, Until: 100}},
			Match: map[uint64]uint64{learner: step.match}, Heard: map[uint64]bool{learner: true}, Snapshot: map[uint64]bool{learner: step.snapshot},
		}, now)
		s.note(now, stage, awaits)
		if got := strings.Join(s.problems(now, "it"), ""); !strings.Contains(got, step.want) || (got == "") != (step.want == "") {
			t.Errorf("step %d: %q, want %q", i, got, step.want)
		}
	}
}

// The status reports a change of services that waits for a server, and no longer when the change
// has ended.
func TestStatusReportsAStall(t *testing.T) {
	t.Parallel()
	core, s2 := coreAndAuxiliary(t)
	core.apply(testRealm)
	s2.stop()
	core.define(replace(t, testRealm, "server: s1", "server: s2"))
	stalls := func() bool {
		for _, h := range core.all() {
			h.stall.mu.Lock()
			h.stall.mu.since = time.Time{}
			h.stall.mu.Unlock()
		}
		status, err := core.admin.Status(core.ctx(), &perdurepb.StatusRequest{})
		return err != nil || slices.ContainsFunc(status.GetClusters()[0].GetProblems(), func(text string) bool {
			return strings.Contains(text, "has made no progress") && strings.Contains(text, "service main-1 on server s2 has no replica yet")
		})
	}
	core.until("the status reports the stall", stalls)
	open(t, s2.config)
	core.until("the change ends", func() bool { return core.realm.view().Clusters[0].Resizing == 0 && !stalls() })
}
