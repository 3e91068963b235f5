package health

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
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

func TestHealth(t *testing.T) {
	for _, tc := range []struct {
		name   string
		change func(*client.Status, *client.ClusterStatus)
		want   []string // the lines
	}{
		{"healthy", func(*client.Status, *client.ClusterStatus) {}, []string{"healthy, led by s1, 3 of 3 services vote and are up to date"}},
		{"behind", func(_ *client.Status, c *client.ClusterStatus) {
			c.Services[1].Applied, c.Services[1].LagEntries = 1, 1999
		}, []string{
			"needs attention, led by s1, 3 of 3 services vote, 2 are up to date",
			"service main-2 on server s2 is 1,999 entries behind",
		}},
		{"isolated", func(_ *client.Status, c *client.ClusterStatus) { c.Services[2].State = "candidate" }, []string{
			"needs attention, led by s1, 3 of 3 services vote and are up to date",
			"service main-3 on server s3 does not hear the leader; see whether the servers reach each other at their peer addresses",
		}},
		{"a server is down", func(s *client.Status, _ *client.ClusterStatus) { down(s, 1) }, []string{
			"needs attention, led by s1, 2 of 3 services vote and are up to date",
			"service main-2 on server s2 does not run, or cannot be reached; start server s2",
		}},
		{"two servers are down", func(s *client.Status, _ *client.ClusterStatus) { down(s, 0); down(s, 1) }, []string{
			"needs attention, no leader, 1 of 3 services run",
			"the cluster is not available: 1 more service must run before it has a majority; start the servers that do not run",
			"service main-1 on server s1 does not run, or cannot be reached; start server s1",
			"service main-2 on server s2 does not run, or cannot be reached; start server s2",
		}},
		{"two services wait", func(_ *client.Status, c *client.ClusterStatus) {
			c.Leader, c.Services[0].State = "", "candidate"
			for i := range c.Services[1:] {
				c.Services[1+i].State, c.Services[1+i].Detail = "waiting", "the realm cannot register it"
			}
		}, []string{
			"needs attention, no leader, 1 of 3 services run",
			"the cluster is not available: 1 more service must run before it has a majority",
			"service main-2 on server s2 does not run: the realm cannot register it",
			"service main-3 on server s3 does not run: the realm cannot register it",
		}},
		{"forgotten by most", func(_ *client.Status, c *client.ClusterStatus) {
			c.Leader, c.Services[0].State, c.Services[1].State = "", "fenced", "fenced"
		}, []string{
			"needs attention, no leader, 1 of 3 services run",
			"the cluster is not available: 2 of its services may have forgotten something, so no majority can return; see whether a disk is not mounted; if the data is gone for good, perdure cluster force-quorum main continues with the data that is left, or empty without any",
			"service main-1 on server s1 may have forgotten something, and takes no part",
			"service main-2 on server s2 may have forgotten something, and takes no part",
		}},
		{"electing", func(_ *client.Status, c *client.ClusterStatus) { c.Leader, c.Services[0].State = "", "follower" }, []string{
			"needs attention, no leader, 3 of 3 services run",
			"the cluster has no leader, although a majority runs; wait a moment; if this lasts, see the logs of its servers",
		}},
		{"waits for a server", func(s *client.Status, c *client.ClusterStatus) {
			c.Services[1].State, c.Services[1].Returning = "fenced", &client.Returning{WaitsFor: []string{"s3"}}
			down(s, 2)
		}, []string{
			"needs attention, led by s1, 1 of 3 services vote and are up to date",
			"service main-2 on server s2 may have forgotten something, and takes no part; it returns when these servers answer and are upgraded: s3",
			"service main-3 on server s3 does not run, or cannot be reached; start server s3",
		}},
		{"rejoining", func(_ *client.Status, c *client.ClusterStatus) {
			c.Services[1].State, c.Services[1].Returning, c.Services[1].LagEntries = "rejoining", &client.Returning{ArrivedBytes: 5 << 20}, 9000
		}, []string{
			"needs attention, led by s1, 2 of 3 services vote and are up to date",
			"service main-2 on server s2 gets a new replica, and has no vote yet: 9,000 entries are still to come in a snapshot, of which 5.0 MiB have arrived",
		}},
		{"suspended, and full", func(_ *client.Status, c *client.ClusterStatus) {
			c.Suspended, c.Problems = true, []string{"the disk of server s2 is nearly full"}
		}, []string{
			"needs attention, led by s1, 3 of 3 services vote and are up to date",
			"the cluster is suspended; perdure cluster resume main ends that",
			"the disk of server s2 is nearly full",
		}},
	} {
		s := trio()
		before := commitsOf(s)
		tc.change(s, &s.Clusters[0])
		h := healthOf(s, &s.Clusters[0], before)
		got := []string{h.String()}
		for _, p := range h.Problems {
			got = append(got, p.String())
		}
		if strings.Join(got, "\n") != strings.Join(tc.want, "\n") {
			t.Errorf("%s:\n%s\nwant\n%s", tc.name, strings.Join(got, "\n"), strings.Join(tc.want, "\n"))
		}
		if h.Healthy != (len(got) == 1) || h.Healthy != (len(attention(s, before)) == 0) {
			t.Errorf("%s: healthy %v, but %q, %q", tc.name, h.Healthy, got, attention(s, before))
		}
	}
}

// An operator may stop a server for good that no cluster needs any more.
func TestStoppedForGood(t *testing.T) {
	s := trio()
	s.Servers = append(s.Servers, client.ServerStatus{Name: "s4"})
	if list := attention(s, nil); len(list) > 0 {
		t.Errorf("a server without services is down: %q", list)
	}
	s.Servers[3].Core = true
	if list := attention(s, nil); len(list) != 1 || list[0] != "server s4 does not answer" {
		t.Errorf("a core server is down: %q", list)
	}
}

// A busy service always lacks the newest entries. It is behind only if it lacks them at the next
// look, too.
func TestHealthUnderLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var stuck atomic.Bool
		asked := 0
		ask := func(context.Context) (*client.Status, error) {
			asked++
			s := trio()
			for i := range s.Clusters[0].Services {
				svc := &s.Clusters[0].Services[i]
				svc.Commit = uint64(1000 * asked)
				svc.Applied = svc.Commit
			}
			lags := &s.Clusters[0].Services[2]
			if lags.Applied -= 50; stuck.Load() {
				lags.Applied = 500
			}
			lags.LagEntries = lags.Commit - lags.Applied
			return s, nil
		}
		if v, err := awaitHealth(t.Context(), ask, Options{}); err != nil || !v.Healthy || asked != 2 {
			t.Errorf("under load: %+v after %d looks, %v", v, asked, err)
		}
		stuck.Store(true)
		if v, err := awaitHealth(t.Context(), ask, Options{Clusters: []string{"main"}}); err != nil || v.Healthy {
			t.Errorf("a service that does not catch up: %+v, %v", v, err)
		}
		time.AfterFunc(time.Minute, func() { stuck.Store(false) })
		if v, err := awaitHealth(t.Context(), ask, Options{Wait: true}); err != nil || !v.Healthy {
			t.Errorf("waited: %+v, %v", v, err)
		}
		stuck.Store(true)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if v, err := awaitHealth(ctx, ask, Options{Wait: true}); err != nil || v.Healthy {
			t.Errorf("waited in vain: %+v, %v", v, err)
		}
		if _, err := awaitHealth(t.Context(), ask, Options{Clusters: []string{"mian"}}); !errors.Is(err, client.ErrNoSuchCluster) {
			t.Errorf("a cluster that does not exist: %v", err)
		}
	})
}

// A busy read replica gets the same second look as a service with a vote.
func TestReadReplicaUnderLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var commit uint64
		r, err := awaitHealth(t.Context(), func(context.Context) (*client.Status, error) {
			commit += 1000
			s := trio()
			services := s.Clusters[0].Services
			for i := range services {
				services[i].Commit, services[i].Applied = commit, commit
			}
			services[2].Reader, services[2].Applied = true, commit-50
			return s, nil
		}, Options{})
		if err != nil || !r.Healthy {
			t.Errorf("%+v, %v", r, err)
		}
	})
}
