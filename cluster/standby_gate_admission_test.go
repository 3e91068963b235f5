package cluster_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/perdure/perdure/cluster"
)

// elected returns the replica whose gate holds. It may not have committed its first entry.
func (s *gateNet) elected() (found *post) {
	s.until("the gate holds", func() bool {
		i := slices.IndexFunc(s.running(), func(p *post) bool { return p.Status(s.now).Held })
		if i >= 0 {
			found = s.running()[i]
		}
		return i >= 0
	})
	return found
}

// ask requests new replicas for standbys. The map gets their ids, and the replicas start if runs is true.
func (s *gateNet) ask(runs bool, seats ...uint64) map[uint64]uint64 {
	ids := map[uint64]uint64{}
	for _, seat := range seats {
		s.elected().AdmitReader(seat, s.revision, func(id uint64, err error) {
			if err != nil {
				return
			}
			ids[seat], s.at[seat] = id, s.emptyPost(seat, id)
			if runs {
				s.start(seat)
			}
		})
	}
	return ids
}

func TestLostStandbysReturnWithoutARelease(t *testing.T) {
	eachSize(t, func(t *testing.T, n uint64) {
		for _, restart := range []bool{false, true} {
			for _, count := range []uint64{n/2 + 1, n} {
				s := wholeGateNet(t, n, true)
				lost := s.west[:count]
				s.stop(lost...)
				s.propose("tail")
				if s.pass(7 * time.Second); restart { // the leader gives up the log
					s.stop(s.east...)
					s.start(s.east...)
				}
				ids := s.ask(true, lost...)
				s.until("the admissions", func() bool { return len(ids) == len(lost) })
				if s.settle(); !s.confirms() || s.status().Gate.Releases != 0 {
					t.Fatalf("restart %v, lost %v: %+v", restart, lost, s.status())
				}
				for _, seat := range lost {
					s.until("the copy", func() bool { return s.describe(seat).Admitted })
				}
				if s.stop(majority(s.west)...); s.confirms() {
					t.Error("the gate is open")
				}
			}
		}
	})
}

// The leader takes no command between the admission and the copy. A new replica that is lost again is replaced again.
func TestGateHoldsUntilTheCopy(t *testing.T) {
	s := wholeGateNet(t, 1, true)
	s.stop(2)
	ids := s.ask(false, 2)
	s.until("the admission", func() bool { return len(ids) == 1 })
	s.at[2].stalls = true
	s.start(2)
	late := s.propose("late")
	if s.pass(5 * time.Second); *late || s.reads(1) || !s.status().Held || s.status().Quorum {
		t.Fatalf("confirmed %v: %+v", *late, s.status())
	}
	s.stop(2)
	s.pass(100 * time.Millisecond)
	again := s.ask(false, 2)
	s.until("the next admission", func() bool { return len(again) == 1 })
	if s.pass(3 * time.Second); *late || again[2] == ids[2] {
		t.Fatalf("confirmed %v; the replicas are %v and %v", *late, ids, again)
	}
	s.start(2)
	s.until("the confirmation", func() bool { return *late })
}

// Seats 4 and 5 may have pledged themselves to a promotion, which only 5 still knows.
func TestNoExcuseWhileAStandbyIsSilent(t *testing.T) {
	s := wholeGateNet(t, 3, true)
	s.stop(4, 5)
	tail := s.propose("tail")
	var replaced error
	s.elected().AdmitReader(4, s.revision, func(_ uint64, err error) { replaced = err })
	ids := s.ask(true, 4)
	if s.pass(5 * time.Second); *tail || len(ids) > 0 || !errors.Is(replaced, cluster.ErrHeld) {
		t.Fatalf("confirmed %v, admitted %v; the first request has ended with %v", *tail, ids, replaced)
	}
	s.start(5)
	s.until("the admission", func() bool { return *tail && len(ids) == 1 })
}

// A request is out of date if the replica of its seat still answers.
func TestNoExcuseForAStandbyThatRuns(t *testing.T) {
	s := wholeGateNet(t, 3, true)
	s.at[4].stalls = true
	s.stop(5)
	tail := s.propose("tail")
	s.ask(false, 4)
	s.pass(time.Second)
	s.at[5].stalls = true
	s.start(5)
	if s.pass(5 * time.Second); *tail {
		t.Error("only one standby has a confirmed command")
	}
}
