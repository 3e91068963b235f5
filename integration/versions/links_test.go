//go:build versions

package versions

import (
	"fmt"
	"strings"
	"testing"

	"github.com/perdure/perdure/integration/harness"
)

const twoClusters = `realm: tests
clusters:
  - name: east
    services: [{name: e1, server: s1, prefer: true}, {name: e2, server: s2}, {name: e3, server: s3}]
    stores:
      - {name: orders, durables: [{name: audit, type: standard}]}
      - {name: returns, durables: [{name: audit, type: standard}, {name: work, type: standard}]}
  - name: west
    services: [{name: w1, server: s1}, {name: w2, server: s2}, {name: w3, server: s3}]
    stores:
      - {name: copies, durables: [{name: audit, type: standard}]}
endpoints:
  - {name: orders, store: orders, templates: [ftl.standard.template]}
  - {name: returns, store: returns}
`

// laterKeys are changes of twoClusters that release 0.2.0 does not know. Each is the old and the new text.
var laterKeys = map[string][2]string{
	"operators":             {"{name: orders, durables: [", `{name: orders, durables: [{name: large, type: standard, matcher: '{"n":{"min":2}}'}, `},
	"subjects of a durable": {"{name: returns, durables: [", "{name: returns, durables: [{name: eu, type: standard, subjects: [returns.eu.>]}, "},
	"subjects of endpoints": {"store: returns}", "store: returns, subjects: [returns.>]}"},
	"a link":                {"endpoints:", "links: [{name: up, from: orders, to: copies, message_limit: 100}]\nendpoints:"},
	"weight 0":              {"{name: e2, server: s2}", "{name: e2, server: s2, weight: 0}"},
	"a replica in memory":   {"{name: w3, server: s3}", "{name: w3, server: s3}, {name: w4, server: a1, voter: false, durability: memory}"},
}

// moved returns a definition in which the store returns is in the other cluster.
func moved(definition string) string {
	before, rest, _ := strings.Cut(definition, "      - {name: returns, durables")
	line, after, _ := strings.Cut(rest, "\n")
	return before + strings.Replace(after, "endpoints:\n", "      - {name: returns, durables"+line+"\nendpoints:\n", 1)
}

// While s3 runs release 0.2.0, operators, subjects, links, moves between clusters and the new keys of a service
// are refused with its name, and all replicas stay equal. After its upgrade they work.
func TestSubjectsAndLinksBesidePreviousRelease(t *testing.T) {
	mixes(t, "0.2.0")
	both(t)
	f := prepare(t, *newProgram)
	s1, s3 := f.Nodes[0], f.Nodes[2]
	s3.Program = programOf("0.2.0")
	f.StartAll()
	f.Auxiliary("a1")
	f.Apply(twoClusters)
	do := func(args ...string) string { t.Helper(); return run(t, *newProgram, f, args...) }
	do("pub", "--subject", "returns.eu.1", "--endpoint", "returns", "one") // a subject is only a field
	withOperators := [][]string{
		{"sub", "orders", "--durable", "paid", "--match", `{"paid":{"is":true}}`, "--idle-timeout", "10ms"},
		{"sub", "orders", "--durable", "german", "--subject", "orders.de.>", "--idle-timeout", "10ms"},
		{"durable", "create", "orders", "some", "--match", `{"n":[1,2]}`},
	}

	// s3 follows. The servers of this version refuse each feature, and name s3. s3 itself refuses it, too, and the client names it.
	const named = "server s3 runs an earlier version"
	do("cluster", "lead", "east", "e1")
	for what, change := range laterKeys {
		file := write(t, strings.ReplaceAll(what, " ", "-")+".yaml", strings.Replace(twoClusters, change[0], change[1], 1))
		refuses(t, *newProgram, f, "upgraded first: s3", "realm", "apply", file, "--connect", s1.Client)
		refuses(t, *newProgram, f, "REALM_INVALID", "realm", "apply", file, "--connect", s3.Client)
		refuses(t, *newProgram, f, named, "realm", "apply", file, "--connect", s3.Client)
	}
	refuses(t, *newProgram, f, "upgraded first: s3", "endpoint", "create", "news", "--cluster", "east", "--subject", "news.>", "--connect", s1.Client)
	for _, args := range withOperators {
		refuses(t, *newProgram, f, ": s3;", args...)
	}
	move := write(t, "moved.yaml", moved(twoClusters))
	eachCluster(do, "suspend")
	refuses(t, *newProgram, f, ": s3;", "realm", "apply", move, "--connect", s1.Client)
	refuses(t, *newProgram, f, named, "realm", "apply", move, "--allow-delete", "--connect", s3.Client)
	refuses(t, *newProgram, f, named, "link", "pause", "up", "--connect", s3.Client)
	eachCluster(do, "resume")

	// s3 leads, and refuses the matchers itself.
	do("cluster", "lead", "east", "e3")
	for _, args := range withOperators {
		r := try(t, *newProgram, f, args...)
		if r.code != 1 || !strings.Contains(r.errors, named) && !strings.Contains(r.errors, ": s3;") { // s1 may have taken the leadership back
			t.Errorf("%q ends with %d, and must name s3:\n%s", args, r.code, r.errors)
		}
	}

	do("pub", "orders", "--field", "n:int64=1", "before")
	for _, cluster := range []string{"east", "west"} {
		if f.AwaitIdentical(cluster); f.Cluster(cluster).Level != 0 {
			t.Errorf("cluster %s has left level 0", cluster)
		}
	}
	if got := do("realm", "get"); got != twoClusters {
		t.Errorf("the definition is\n%s", got)
	}
	if got := do("sub", "returns", "--durable", "audit,work", "--count", "2"); strings.Count(got, "one") != 2 { // a merge needs only the client
		t.Errorf("two merged durables deliver\n%s", got)
	}

	restartAs(*newProgram, s3)
	useLaterKeys(t, f, do, withOperators)
}

func eachCluster(do func(...string) string, verb string) {
	do("cluster", verb, "east")
	do("cluster", verb, "west")
}

// useLaterKeys uses all features on servers of this version.
func useLaterKeys(t *testing.T, f *harness.Fleet, do func(...string) string, withOperators [][]string) {
	for _, args := range withOperators {
		do(args...)
	}
	eachCluster(do, "suspend")
	definition := moved(twoClusters)
	f.Apply(definition)
	eachCluster(do, "resume")
	for _, change := range laterKeys {
		definition = strings.Replace(definition, change[0], change[1], 1)
	}
	f.Apply(definition)
	do("pub", "--subject", "returns.eu.2", "two")
	for n := range 4 {
		do("pub", "orders", "--field", fmt.Sprint("n:int64=", n), "after")
	}
	f.AwaitPending("returns", harness.Standard, 2)
	f.AwaitPending("returns", "eu", 1)
	f.AwaitPending("orders", "large", 2)
	f.AwaitPending("orders", "some", 2)
	f.AwaitPending("copies", harness.Standard, 4)
	f.AwaitIdentical("east")
	f.AwaitIdentical("west")
}
