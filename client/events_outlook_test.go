package client

import (
	"errors"
	"slices"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

// TestOutlook tells an outlook what the leaders of a cluster with two endpoints say. It must
// report each change once.
func TestOutlook(t *testing.T) {
	o, now, down := newOutlook(), time.Unix(0, 0), errors.New("no leader")
	says := func(endpoint, server string, s *perdurepb.StoreState) []Event {
		return o.answered(endpoint, &perdurepb.ResolveResponse{
			Cluster: "main", Store: endpoint, Leader: &perdurepb.Leader{Server: server, Address: server}, State: s,
		})
	}
	type state = perdurepb.StoreState
	for i, step := range []struct {
		do   func() []Event
		want []string
	}{
		{func() []Event { return o.missing("a", now, down) }, nil},
		{func() []Event { return o.missing("a", now.Add(unavailableAfter), down) }, []string{EventUnavailable}},
		{func() []Event { return o.missing("a", now.Add(time.Hour), down) }, nil},
		{func() []Event { return says("a", "s1", &state{Term: 4}) }, []string{EventAvailable}},
		{func() []Event { return o.missing("a", now.Add(2*time.Hour), down) }, nil},
		{func() []Event { return says("b", "s1", &state{Term: 4}) }, nil},
		{func() []Event { return says("a", "s2", &state{Term: 5, Suspended: true}) }, []string{EventLeaderChanged, EventSuspended}},
		{func() []Event { return says("b", "s1", &state{Term: 4}) }, nil}, // deposed, and does not know it
		{func() []Event { return says("b", "s2", &state{Term: 5, Suspended: true}) }, nil},
		{func() []Event { return says("b", "s2", &state{Term: 5, ReadOnly: true}) }, []string{EventResumed, EventReadOnly}},
		{func() []Event { return says("a", "s2", &state{Term: 1, Epoch: 1}) }, []string{EventAvailable}},
		{func() []Event { return says("b", "s2", &state{Term: 1, Epoch: 1}) }, []string{EventAvailable, EventReadWrite}},
		{func() []Event { return says("b", "s2", &state{Term: 9}) }, nil}, // of the last epoch
		{func() []Event { return says("c", "s2", &state{Term: 1, Epoch: 1, Suspended: true}) }, []string{EventSuspended}},
		{func() []Event { return says("c", "s3", nil) }, []string{EventLeaderChanged}}, // an earlier version
	} {
		var names []string
		for _, e := range step.do() {
			names = append(names, e.Name)
			if e.Name == EventAvailable && (e.Reason == ReasonAvailableAfterDataLoss) != (i > 9) {
				t.Errorf("step %d: reason %s", i, e.Reason)
			}
		}
		if !slices.Equal(names, step.want) {
			t.Errorf("step %d: %v, want %v", i, names, step.want)
		}
	}
}

func TestLosslessPromotionIsNoDataLoss(t *testing.T) {
	for before, want := range map[uint32]bool{1: false, 0: true} { // epoch 1 has begun with a loss
		e, lost := endpointOutlook{cluster: "main", epoch: before}, false
		e.answered(&perdurepb.ResolveResponse{}, &perdurepb.StoreState{Epoch: 33, LosslessEpochs: 32}, func(_, reason, _ string, _ ...any) {
			lost = lost || reason == ReasonAvailableAfterDataLoss
		})
		if lost != want {
			t.Errorf("a client of epoch %d hears of a loss: %v", before, lost)
		}
	}
}

func TestUnheard(t *testing.T) {
	var u unheard
	for i := range uint64(3 * maxUnheard) {
		u.add(i+1, 2)
	}
	if len(u.marks) > maxUnheard {
		t.Errorf("%d marks", len(u.marks))
	}
	last := uint64(3 * maxUnheard)
	if n := u.of(last); n != 2 {
		t.Errorf("the last batch has %d messages", n)
	}
	u.undo(last)
	u.heard(last - 2)
	if n := u.rest(); n != 2 {
		t.Errorf("%d messages are left, want 2", n)
	}
	if n := u.rest(); n != 0 {
		t.Errorf("%d messages are left after that", n)
	}
}
