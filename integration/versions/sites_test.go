//go:build versions

package versions

import (
	"testing"

	"github.com/perdure/perdure/integration/harness"
)

const (
	withoutSites = `realm: tests
clusters:
  - name: main
    services: [{name: e1, server: s1}]
    stores: [{name: orders, durables: [{name: audit, type: standard}]}]
endpoints: [{name: orders, store: orders}]
`
	withSites = `realm: tests
sites: [{name: east, servers: [s1, s2, s3]}, {name: west, servers: [w1]}]
clusters:
  - name: main
    sites: [east, west]
    services: [{name: e1, server: s1}, {name: w1, server: w1}]
    stores: [{name: orders, durables: [{name: audit, type: standard}]}]
endpoints: [{name: orders, store: orders}]
`
)

// While a server runs release 0.2.0, the key sites is refused with its name: first that of a core server, then that of the
// standby. After both upgrades, the cluster switches to the standby site with its message.
func TestSitesBesidePreviousRelease(t *testing.T) {
	mixes(t, "0.2.0")
	both(t)
	f := prepare(t, *newProgram)
	s1, s3, w1 := f.Nodes[0], f.Nodes[2], f.Add("w1")
	s3.Program, w1.Program = programOf("0.2.0"), programOf("0.2.0")
	f.StartAll()
	f.Apply(withoutSites)
	run(t, *newProgram, f, "pub", "orders", "one")
	file := write(t, "sites.yaml", withSites)

	refuses(t, *newProgram, f, "upgraded first: s3", "realm", "apply", file, "--connect", s1.Client)
	refuses(t, *newProgram, f, "server s3 runs an earlier version", "realm", "apply", file, "--connect", s3.Client)
	restartAs(*newProgram, s3)
	refuses(t, *newProgram, f, "upgraded first: w1", "realm", "apply", file, "--connect", s1.Client)
	if got := run(t, *newProgram, f, "realm", "get"); got != withoutSites {
		t.Errorf("the definition is\n%s", got)
	}

	restartAs(*newProgram, w1)
	f.Apply(withSites)
	f.AwaitState("main", w1, "follower")
	f.AwaitIdentical("main")
	run(t, *newProgram, f, "site", "switch", "west")
	f.AwaitState("main", w1, "leader")
	f.AwaitPending("orders", harness.Standard, 1)
}
