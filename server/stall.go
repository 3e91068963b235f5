package server

import (
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/perdure/perdure/cluster"
	"github.com/perdure/perdure/realm/catalog"
)

// stallPatience is how long a change of members may make no progress before the status reports
// it. Each step takes a few elections at most, and copying data counts as progress.
const stallPatience = 20 * time.Second

// stall notices that a change of members makes no progress. The reconciler feeds it, and any
// goroutine may read it.
type stall struct {
	mu struct {
		sync.Mutex
		stage string // empty while nothing changes
		since time.Time
		text  string
	}
}

// note records how far a change is. stage is another text after each step. awaits says what the
// next step needs.
func (s *stall) note(now time.Time, stage, awaits string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if stage != s.mu.stage {
		s.mu.stage, s.mu.since = stage, now
	}
	s.mu.text = awaits
}

// end records that nothing changes, or that another server watches the change.
func (s *stall) end() { s.note(time.Time{}, "", "") }

// problems returns the text for the status if the change stalls. what names the change.
func (s *stall) problems(now time.Time, what string) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.stage == "" || now.Sub(s.mu.since) < stallPatience {
		return nil
	}
	return []string{fmt.Sprintf("the change of %s has made no progress for more than %v: %s", what, stallPatience, s.mu.text)}
}

// resizeStage describes the change of a cluster's services for [stall.note]. st is the status of
// the leader.
func resizeStage(c *catalog.ClusterView, st *cluster.Status, now time.Time) (stage, awaits string) {
	stage = fmt.Sprint(c.Resizing, st.Joint)
	seats := map[uint64]cluster.Seat{}
	for _, seat := range st.Seats {
		seats[seat.ID] = seat
		stage += fmt.Sprint(" ", seat.Replica)
		switch {
		case seat.Learner == 0:
		case st.Snapshot[seat.Learner] && st.Heard[seat.Learner]:
			stage += fmt.Sprint(" at ", now.UnixNano()) // the leader does not see how much has arrived
		default:
			stage += fmt.Sprint(" has ", min(st.Match[seat.Learner], seat.Until), hasCopy(st, seat))
		}
	}
	var waits []string
	for _, svc := range c.Services {
		seat, admitted := seats[svc.ReplicaID]
		what := ""
		switch {
		case !admitted:
			what = "has no replica yet"
		case !st.Heard[seat.Replica] && !st.Heard[seat.Learner]:
			what = "does not answer the leader"
		case !hasCopy(st, seat):
			what = "does not get its copy"
		default:
			continue
		}
		waits = append(waits, fmt.Sprintf("service %s on server %s %s", svc.Name, svc.ServerName, what))
	}
	if len(waits) == 0 {
		return stage, "the old or the new services, or the core servers, do not confirm it; see that all servers run and reach each other"
	}
	return stage, strings.Join(waits, ", ") + "; start that server and see its log, or apply a definition without it"
}

// watchCore notes how far a change of the core servers is. The realm is small, so the whole
// change counts as one step.
func (r *reconciler) watchCore(v *catalog.View) {
	if !v.CoreChanging {
		r.coreStall.end()
		return
	}
	r.coreStall.note(time.Now(), fmt.Sprint(v.CoreRevision), "perdure realm core shows which server is missing; start it, or name other core servers")
}

// coreProblems returns the text for the status if a change of the core servers stalls.
func (r *reconciler) coreProblems() []string {
	return r.coreStall.problems(time.Now(), "the core servers")
}
