package clustercmd

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perdure/perdure/client"
)

// trio is a healthy cluster on three servers.
func trio() *client.Status {
	s := &client.Status{Realm: "r", Revision: 1, Clusters: []client.ClusterStatus{{Name: "main", Leader: "s1"}}}
	for i, state := range []string{"leader", "follower", "follower"} {
		n := string(rune('1' + i))
		s.Servers = append(s.Servers, client.ServerStatus{Name: "s" + n, Up: true})
		s.Clusters[0].Services = append(s.Clusters[0].Services, client.ServiceStatus{Name: "main-" + n, Server: "s" + n, State: state, Applied: 1000, Commit: 1000, StateHash: "ab"})
	}
	return s
}

// down makes a server and its service silent.
func down(s *client.Status, i int) {
	s.Servers[i].Up = false
	s.Clusters[0].Services[i] = client.ServiceStatus{Name: s.Clusters[0].Services[i].Name, Server: s.Servers[i].Name, State: "unknown", LagEntries: 7}
}

// status --watch shows a status when it changes, and an error once.
func TestWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out, errs strings.Builder
		s := &statusPrinter{out: &out, errs: &errs, output: "table"}
		ctx, cancel := context.WithCancel(t.Context())
		looks := 0
		err := watchStatus(ctx, s, func(context.Context) (*client.Status, error) {
			looks++
			st := trio()
			st.Servers[0].Process = &client.ProcessStatus{Uptime: time.Duration(looks) * time.Minute}
			waiting := client.DurableStatus{Name: "mail", Type: "shared", Pending: 1, Subscribers: 1, OldestDueAge: time.Duration(looks) * time.Hour}
			st.Clusters[0].Stores = []client.StoreStatus{{Name: "orders", Durables: []client.DurableStatus{waiting}}}
			switch {
			case looks == 20:
				cancel()
			case looks > 15:
				return nil, errors.New("no server\x1b answers")
			case looks > 10:
				down(st, 2)
			}
			return st, nil
		})
		if err != nil || strings.Count(out.String(), "realm r, revision 1") != 2 || errs.String() != "perdure: no server\\x1b answers\n" {
			t.Errorf("%v; printed\n%s\nand %q", err, &out, errs.String())
		}
		if !regexp.MustCompile(`mail +shared, stuck +1 +0 +1 +1h00m `).MatchString(out.String()) {
			t.Errorf("the durable lacks its state or its age:\n%s", &out)
		}
	})
}
