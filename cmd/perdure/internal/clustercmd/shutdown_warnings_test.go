package clustercmd

import (
	"strings"
	"testing"

	"github.com/perdure/perdure/client"
)

func TestShutdownWarnings(t *testing.T) {
	status := func(durability string) *client.Status {
		c := client.ClusterStatus{Name: "main", Durability: durability}
		for _, server := range []string{"s1", "s2", "s3"} {
			c.Services = append(c.Services, client.ServiceStatus{Server: server, State: "follower"})
		}
		return &client.Status{Clusters: []client.ClusterStatus{c}}
	}
	servers := func(names ...string) (list []client.ServerStatus) {
		for _, name := range names {
			list = append(list, client.ServerStatus{Name: name})
		}
		return list
	}
	for _, tc := range []struct {
		name       string
		durability string
		stop       []client.ServerStatus
		save       bool
		want       string
	}{
		{"one of three", "sync", servers("s1"), false, ""},
		{"two of three", "sync", servers("s1", "s2"), false, "only 1 of 3 services remain"},
		{"all", "sync", servers("s1", "s2", "s3"), false, ""},
		{"all, in memory", "memory", servers("s1", "s2", "s3"), false, "loses them"},
		{"all, in memory and saved", "memory", servers("s1", "s2", "s3"), true, ""},
		{"another server", "memory", servers("s4"), false, ""},
	} {
		got := strings.Join(shutdownWarnings(status(tc.durability), tc.stop, tc.save), "; ")
		if (got == "") != (tc.want == "") || !strings.Contains(got, tc.want) {
			t.Errorf("%s: %q, want %q", tc.name, got, tc.want)
		}
	}
}

func TestShutdownDoesNotCountAServiceThatIsCutOff(t *testing.T) {
	status := &client.Status{Clusters: []client.ClusterStatus{{Name: "main", Leader: "s1", Services: []client.ServiceStatus{
		{Server: "s1", State: "leader"}, {Server: "s2", State: "follower"}, {Server: "s3", State: "candidate"},
	}}}}
	if got := shutdownWarnings(status, []client.ServerStatus{{Name: "s2"}}, false); len(got) != 1 {
		t.Errorf("the warnings are %q", got)
	}
}
