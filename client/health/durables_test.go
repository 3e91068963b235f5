package health

import (
	"slices"
	"testing"

	"github.com/perdure/perdure/client"
)

func TestStateNamesTheFirstCause(t *testing.T) {
	const old = StuckAfter + 1
	for name, c := range map[string]struct {
		durable client.DurableStatus
		want    State
	}{
		"empty":             {client.DurableStatus{Type: "shared"}, Active},
		"at the limit":      {client.DurableStatus{Type: "shared", Pending: 9, Subscribers: 1, OldestDueAge: StuckAfter}, Active},
		"hung subscriber":   {client.DurableStatus{Type: "standard", Pending: 9, Unacked: 5, Subscribers: 1, OldestDueAge: old}, Stuck},
		"endless lease":     {client.DurableStatus{Type: "shared", Pending: 1, Unacked: 1, OldestDueAge: old}, Stuck},
		"nobody subscribes": {client.DurableStatus{Type: "shared", Pending: 9, OldestDueAge: old}, NoSubscriber},
		"paused":            {client.DurableStatus{Type: "shared", Pending: 9, Subscribers: 1, Paused: true, OldestDueAge: old}, Paused},
		"delayed":           {client.DurableStatus{Type: "shared", Pending: 9, Delayed: 9}, Active},
		"old values":        {client.DurableStatus{Type: "map", Pending: 9, Subscribers: 1, OldestDueAge: old}, Active},
	} {
		if got := BacklogOf(&c.durable, false).State(); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
		if got := BacklogOf(&c.durable, true).State(); got != Suspended {
			t.Errorf("%s, in a suspended cluster: %s", name, got)
		}
	}
}

func TestSuspensionComesBeforeOtherProblems(t *testing.T) {
	s := trio()
	s.Servers[2].Up = false
	s.Clusters[0].Suspended = true
	if problems := Judge(s).Clusters[0].Problems; problems[0].What != "the cluster is suspended" {
		t.Errorf("the problems are %v", problems)
	}
}

func TestNoticesNameStuckAndPausedDurables(t *testing.T) {
	s := trio()
	s.Clusters[0].Stores = []client.StoreStatus{{Name: "orders", Durables: []client.DurableStatus{
		{Name: "unread", Type: "shared", Pending: 500},
		{Name: "paused and empty", Type: "shared", Paused: true},
		{Name: "paused", Type: "shared", Pending: 9, Paused: true},
		{Name: "hung", Type: "shared", Pending: 7, Unacked: 5, Subscribers: 1, OldestDueAge: 2 * StuckAfter},
	}}}
	want := []Notice{
		{Kind: "stuck", Store: "orders", Durable: "hung", Messages: 7, Age: 2 * StuckAfter},
		{Kind: "paused", Store: "orders", Durable: "paused", Messages: 9},
		{Kind: "no-subscriber", Store: "orders", Durable: "unread", Messages: 500},
	}
	if got, _ := notices(s); !slices.Equal(got, want) {
		t.Errorf("the notices are %v", got)
	}
	s.Clusters[0].Suspended = true
	if got, _ := notices(s); len(got) > 0 {
		t.Errorf("a suspension explains all, but the notices are %v", got)
	}
}
