//go:build versions

package versions

import (
	"strings"
	"testing"

	"github.com/perdure/perdure/integration/harness"
)

// TestCommands runs the commands of each version with the servers of the other one.
func TestCommands(t *testing.T) {
	both(t)
	for _, test := range []struct{ name, program, servers string }{
		{"old commands, new servers", *oldProgram, *newProgram},
		{"new commands, old servers", *newProgram, *oldProgram},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			f := prepare(t, test.servers)
			if test.servers == *newProgram {
				startUpgraded(f)
			} else {
				f.StartAll()
			}
			definition := harness.Definition(harness.Cluster{Name: "main"})
			file := write(t, "realm.yaml", definition)
			do := func(args ...string) string {
				t.Helper()
				return run(t, test.program, f, args...)
			}
			want := func(what, got, want string) {
				t.Helper()
				if !strings.Contains(got, want) {
					t.Errorf("%s says\n%s\nwant %q in it", what, got, want)
				}
			}
			want("realm validate", do("realm", "validate", file), "")
			want("realm plan", do("realm", "plan", file), "clusters[main]")
			want("realm apply", do("realm", "apply", file), "revision 1")
			want("realm get", do("realm", "get"), definition)
			want("pub", do("pub", "main", "one", "two", "three"), "confirmed 3")
			lines := write(t, "in.jsonl", `{"origin":"LAS","delay":4}`+"\n"+`{"origin":"SFO","late":true}`+"\n")
			want("pub --jsonl", do("pub", "main", "--jsonl", lines), "confirmed 2")
			want("sub", do("sub", "main", "--count", "5", "-o", "json"), `"LAS"`)
			want("sub --durable", do("sub", "main", "--durable", "late", "--match", `{"late":true}`, "--kind", "shared", "--idle-timeout", "100ms"), "")
			want("pub", do("pub", "main", "--jsonl", lines), "confirmed 2")
			want("sub --durable", do("sub", "main", "--durable", "late", "--ack", "--count", "1"), "SFO")
			got := do("sub", "main", "--ack", "--count", "7", "-o", "json")
			for i, text := range []string{"one", "two", "three"} {
				if line := strings.Split(got, "\n")[i]; !strings.Contains(line, text) {
					t.Errorf("message %d is %s", i, line)
				}
			}
			f.AwaitPending("main", harness.Standard, 0)
			f.AwaitPending("main", harness.Shared, 7)
			f.AwaitPending("main", "late", 0)
			want("status", do("status"), "cluster main, sync, led by")
			want("status -o json", do("status", "-o", "json"), `"pending": 7`)
			want("store export", do("store", "export", "main", "main"), `"SFO"`)
			want("cluster suspend", do("cluster", "suspend", "main"), "")
			state := t.TempDir() + "/main.state"
			do("cluster", "save", "main", "--output", state)
			want("state verify", do("state", "verify", state), "7 messages")
			do("cluster", "load", "main", state, "--replace")
			do("cluster", "resume", "main")
			do("backup", "--all", t.TempDir()+"/backup")
			f.AwaitPending("main", harness.Shared, 7)
			want("sub --subscriber", do("sub", "main", "--subscriber", harness.Worker, "--ack", "--count", "7"), "one")
			for _, n := range f.Nodes {
				f.StopBy(func() { want("server shutdown", do("server", "shutdown", n.Name), n.Name) }, n)
			}
		})
	}
}
