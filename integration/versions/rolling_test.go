//go:build versions

package versions

import (
	"testing"
	"time"

	"github.com/perdure/perdure/integration/harness"
)

// TestRollingUpgrade upgrades one server after the other under load. Before the last one
// it goes back to the earlier release, and then begins again. When the load ends, services of
// both versions must have the same state. Only then comes the last server.
func TestRollingUpgrade(t *testing.T) {
	both(t)
	old := *oldProgram
	f := prepare(t, old)
	f.StartAll()
	f.Apply(harness.Definition(harness.Cluster{Name: "safe", Stores: []string{"lines"}}, harness.Cluster{Name: "quick", Durability: "async"}))
	h := harness.NewHistory(t)
	load(f, h, "safe")
	load(f, h, "quick")
	lines := startStream(t, old, f, "lines")
	s1, s2, s3 := f.Nodes[0], f.Nodes[1], f.Nodes[2]
	for _, step := range []struct {
		server  *harness.Node
		program string
	}{
		{s1, *newProgram}, {s2, *newProgram},
		{s1, old}, {s2, old},
		{s3, *newProgram}, {s1, *newProgram},
	} {
		replaceProgram(h, step.server, step.program)
	}
	h.AwaitProgress(30 * time.Second)
	h.Finish()
	lines.finish()
	f.AwaitPending("lines", harness.Standard, 0)
	for _, cluster := range []string{"safe", "quick"} {
		f.AwaitPending(cluster, harness.Standard, 0)
		f.AwaitPending(cluster, harness.Shared, 0)
		f.AwaitIdentical(cluster)
	}
	s2.Stop()
	s2.Program = *newProgram
	s2.Start()
	s2.Ready()
	f.AwaitIdentical("safe")
	f.AwaitIdentical("quick")
}

// TestUpgradeAndWayBack upgrades all servers of the last release under load, returns all to that release, and upgrades them again.
func TestUpgradeAndWayBack(t *testing.T) {
	both(t)
	old := *oldProgram
	f := prepare(t, old)
	f.StartAll()
	f.Apply(harness.Definition(harness.Cluster{Name: "safe"}, harness.Cluster{Name: "quick", Durability: "async"}))
	h := harness.NewHistory(t)
	load(f, h, "safe")
	load(f, h, "quick")
	for _, program := range []string{*newProgram, old, *newProgram} {
		for _, n := range f.Nodes {
			replaceProgram(h, n, program)
		}
	}
	h.AwaitProgress(30 * time.Second)
	h.Finish()
	for _, cluster := range []string{"safe", "quick"} {
		f.AwaitPending(cluster, harness.Standard, 0)
		f.AwaitPending(cluster, harness.Shared, 0)
		f.AwaitIdentical(cluster)
	}
}

// replaceProgram restarts a server with another program. The load must continue before the stop, and while the server is down.
func replaceProgram(h *harness.History, n *harness.Node, program string) {
	h.AwaitProgress(30 * time.Second)
	n.Stop()
	h.AwaitProgress(30 * time.Second)
	n.Program = program
	n.Start()
	n.Ready()
}

// TestAuxiliaryServer has a server that is not a core server and runs another version than
// the core servers, which keep the realm: first a newer one, then an older one.
func TestAuxiliaryServer(t *testing.T) {
	both(t)
	f := prepare(t, *oldProgram)
	f.StartAll()
	aux := f.Auxiliary("a1")
	servers := []string{"s1", "s2", "a1"}
	f.Apply(harness.Definition(harness.Cluster{Name: "main", Servers: servers}))
	h := harness.NewHistory(t)
	load(f, h, "main")
	restart := func(n *harness.Node, program string) {
		t.Helper()
		h.AwaitProgress(30 * time.Second)
		n.Stop()
		n.Program = program
		n.Start()
		n.Ready()
	}
	restart(aux, *newProgram)
	for _, n := range f.Nodes[:3] {
		restart(n, *newProgram)
	}
	restart(aux, *oldProgram)
	f.Apply(harness.Definition(harness.Cluster{Name: "main", Servers: servers}, harness.Cluster{Name: "more", Servers: servers}))
	load(f, h, "more")
	h.AwaitProgress(30 * time.Second)
	h.Finish()
	f.AwaitIdentical("main")
	f.AwaitIdentical("more")
}
