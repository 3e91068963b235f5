package clustercmd

import (
	"context"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/health"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// failingOver is a cluster with long names, whose leader is down.
func failingOver() *client.Status {
	s := &client.Status{Realm: "production-europe", Revision: 7}
	c := client.ClusterStatus{Name: "payments-settlement-europe-west-primary", Durability: "sync", Term: 2}
	for i, state := range []string{"unknown", "candidate", "rejoining"} {
		n := string(rune('1' + i))
		server, host := "frankfurt-rack-17-server-"+n, "perdure-"+n+".perdure.messaging.svc.cluster.local"
		s.Servers = append(s.Servers, client.ServerStatus{Name: server, Up: i > 0, Client: host + ":7400", Peer: host + ":7401", Ops: host + ":7402"})
		c.Services = append(c.Services, client.ServiceStatus{
			Name: "payments-settlement-replica-" + n, Server: server, State: state, Applied: 123_456_789, LagEntries: 54_321, StateHash: "59879f9ceb47cf32",
		})
	}
	c.Stores = []client.StoreStatus{{Name: "customer-orders-awaiting-fraud-screening", Messages: 98_765_432, Bytes: 1 << 34, FirstID: 1, LastID: 98_765_432, Durables: []client.DurableStatus{
		{Name: "warehouse-notification-worker-north", Type: "shared", Pending: 87_654_321, Unacked: 1024, Paused: true, Matcher: `{"origin":"LAS"}`},
	}}}
	s.Clusters = []client.ClusterStatus{c}
	return s
}

func TestStatusAndHealthFitTheTerminal(t *testing.T) {
	s := failingOver()
	both := []string{`-1 +down `, `-2 +candidate .*54,321`, `98,765,432 .*north .*87,654,321 +1,024`, `entries are still to come`, `paused`, `needs attention`}
	for width, patterns := range map[int][]string{
		80:  {`no room for: peers, operators, state hash`},
		200: {`cluster.local:7402`, `59879f9ceb47cf32`, `"LAS"`, `customer-orders-awaiting-fraud-screening`},
	} {
		var text strings.Builder
		printStatus(&text, viewOf(s), width)
		printReport(&layout{w: &text, width: width}, health.Judge(s))
		for line := range strings.SplitSeq(text.String(), "\n") {
			if cli.TextWidth(line) > width || strings.HasSuffix(line, "...") {
				t.Errorf("%q does not fit %d columns", line, width)
			}
		}
		for _, pattern := range append(patterns, both...) {
			if !regexp.MustCompile(pattern).MatchString(text.String()) {
				t.Errorf("width %d: %s is not in\n%s", width, pattern, &text)
			}
		}
	}
}

// The top of the screen says that a cluster has no leader, or that the status is old.
func TestLiveStatusWarns(t *testing.T) {
	s, now := &liveStatus{fresh: cli.Freshness{Every: time.Second}}, time.Date(2026, 3, 4, 10, 0, 0, 0, time.UTC)
	check := func(want string) {
		t.Helper()
		if got := strings.Join(s.Page(80, now).Head, "|"); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
	check("waiting for the first answer")
	_ = s.Take(trio(), nil, now)
	check("")
	_ = s.Take(failingOver(), nil, now)
	check("NO LEADER: payments-settlement-europe-west-primary|")
	now = now.Add(5 * time.Second)
	check("NO ANSWER for 5s|this was the status at 10:00:00:|")
	_ = s.Take(nil, context.DeadlineExceeded, now)
	check("NO ANSWER for 5s: context deadline exceeded|this was the status at 10:00:00:|")
}
