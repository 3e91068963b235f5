package standby

import (
	"testing"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
)

func TestJudge(t *testing.T) {
	type facts = perdurepb.ClusterSites
	for _, tc := range []struct {
		facts        *facts
		state, loses string
		exposed      bool
	}{
		{&facts{Sync: true}, NoLeader, "unknown", false},
		{&facts{Leader: "e", Sync: true, Protected: true, Switching: true}, Switching, "unknown", false},
		{&facts{Leader: "e", Sync: true, Protected: true}, Protected, "nothing confirmed", false},
		{&facts{Leader: "e", Sync: true, Protected: true, Waiting: true}, Waiting, "nothing confirmed", false},
		{&facts{Leader: "e", Sync: true, Released: true}, Released, "what the cluster confirms from now on", true},
		{&facts{Leader: "e", Sync: true, Copying: true, LagEntries: 9, LagMessages: 1537, LagMs: 7500}, Copying, "the changes of the last 8s, with at most 1,537 messages", true},
		{&facts{Leader: "e", LagEntries: 9, LagMessages: 1, LagEstimated: true}, Async, "the changes of about the last 1s, with about 1 message; it may be more", false},
	} {
		if Judge(tc.facts); tc.facts.State != tc.state || tc.facts.Loses != tc.loses || Exposed(tc.facts) != tc.exposed {
			t.Errorf("%v, exposed %v; want %s, %q, %v", tc.facts, Exposed(tc.facts), tc.state, tc.loses, tc.exposed)
		}
	}
}
