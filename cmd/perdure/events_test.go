//go:build integration

package main

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/internal/fleet"
	"github.com/perdure/perdure/internal/testtier"
)

// eventFeed has the events that perdure events --follow -o json prints.
type eventFeed struct {
	t      *testing.T
	events chan admin.RealmEvent
	seen   []admin.RealmEvent
	from   time.Time // await ignores earlier events
}

func (f *eventFeed) Write(line []byte) (int, error) {
	var e admin.RealmEvent
	err := json.Unmarshal(line, &e)
	f.events <- e
	return len(line), err
}

// startFeed follows the events until the test ends.
func startFeed(t *testing.T, args ...string) *eventFeed {
	f := &eventFeed{t: t, events: make(chan admin.RealmEvent, 10_000)}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan int)
	var stderr strings.Builder
	go func() {
		ended <- run(ctx, append([]string{"events", "-f", "-o", "json"}, args...), nil, f, &stderr, nil)
	}()
	t.Cleanup(func() {
		cancel()
		if code := <-ended; code != cli.ExitOK {
			t.Errorf("events --follow: exit status %d: %s", code, &stderr)
		}
	})
	return f
}

// await returns when an event of a kind has come whose text contains part.
func (f *eventFeed) await(kind, part string) {
	f.t.Helper()
	late := time.After(time.Minute)
	for !slices.ContainsFunc(f.seen, func(e admin.RealmEvent) bool {
		return e.Kind == kind && strings.Contains(e.Text, part) && e.Time.After(f.from)
	}) {
		select {
		case e := <-f.events:
			if slices.ContainsFunc(f.seen, func(o admin.RealmEvent) bool {
				return o.Time.Equal(e.Time) && o.Server == e.Server && o.Kind == e.Kind && o.Text == e.Text
			}) {
				f.t.Errorf("twice: %+v", e)
			}
			f.seen = append(f.seen, e)
		case <-late:
			f.t.Fatalf("no event %s with %q in %+v", kind, part, f.seen)
		}
	}
}

// succeed runs a command against the servers, and returns its output.
func succeed(t *testing.T, f *fleet.Fleet, args ...string) string {
	t.Helper()
	code, stdout, stderr := output(t, "", append(args, "--connect", f.Connect(), "--timeout", "1m")...)
	if code != cli.ExitOK {
		t.Fatalf("%v: exit status %d: %s%s", args, code, stdout, stderr)
	}
	return stdout
}

func textOfFile(t *testing.T, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// The follower knows only the address of the leader, which is killed and returns with an empty disk.
func TestEventsAndLogLevelsThroughAFailover(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	f, c := startServers(t, 3, 0, "--log-level", "error,peers=info")
	succeed(t, f, "cluster", "health", "--wait")
	status, err := c.Admin().Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	leader := f.Node(status.Clusters[0].Leader)
	others := slices.DeleteFunc(slices.Clone(f.Nodes), func(n *fleet.Node) bool { return n == leader })
	loud, calm := others[0], others[1]
	feed := startFeed(t, "--connect", leader.Client)
	relayed := startFeed(t, "--connect", calm.Client, "--proxy", "always", "--server", loud.Name)
	feed.await("realm-applied", "revision 1")

	// The call goes through the relay of another server.
	if code, out, stderr := output(t, "", "log", "level", "raft=debug", "--for", "1h", "--server", loud.Name, "--connect", calm.Client, "--proxy", "always"); code != cli.ExitOK || !strings.Contains(out, "to error in ") {
		t.Fatalf("exit status %d: %s%s", code, out, stderr)
	}
	relayed.await("log-level", "raft=debug for 1h")
	if audit := textOfFile(t, loud.Data, "audit.log"); !strings.Contains(audit, `"object":"log levels raft=debug for 1h0m0s"`) || strings.Contains(audit, `"Events"`) {
		t.Errorf("audit log:\n%s", audit)
	}

	feed.from = time.Now()
	if err := leader.Kill(); err != nil {
		t.Fatal(err)
	}
	feed.await("server-down", leader.Name)
	feed.await("leader-lost", "lost "+leader.Name+" as leader of cluster main")
	feed.await("events-paused", leader.Name)
	feed.await("leader-elected", "leads cluster main")
	if log := textOfFile(t, loud.Log); !strings.Contains(log, "level=DEBUG msg=raft") || !strings.Contains(log, "component=peers") {
		t.Errorf("with raft=debug:\n%s", log)
	}
	if log := textOfFile(t, calm.Log); strings.Contains(log, "level=DEBUG") || strings.Contains(log, "msg=listening") {
		t.Errorf("with error,peers=info:\n%s", log)
	}
	if code, out, stderr := output(t, "", "events", "--kind", "server-down", "--connect", calm.Client); code != 3 || !strings.Contains(stderr, leader.Name+": ") || !strings.Contains(out, "lost the connection to "+leader.Name) {
		t.Errorf("while a server is down: exit status %d: %s%s", code, out, stderr)
	}

	if err := os.RemoveAll(leader.Data); err != nil {
		t.Fatal(err)
	}
	if err := f.Start(leader); err != nil {
		t.Fatal(err)
	}
	feed.await("events-missed", leader.Name+" has restarted")
	feed.await("server-up", leader.Name)
	feed.await("service-fenced", "of cluster main")
	feed.await("service-rejoined", "of cluster main")
	succeed(t, f, "log", "level", "raft=debug", "--for", "1ms", "--server", loud.Name)
	relayed.await("log-level", "reverted: raft")
	if levels := succeed(t, f, "log", "level"); strings.Contains(levels, "debug") {
		t.Errorf("after the time is over:\n%s", levels)
	}
}

func TestEventsOfOperatorsAndLimits(t *testing.T) {
	t.Parallel()
	f, c := startServers(t, 1, 1024)
	feed := startFeed(t, "--connect", f.Connect())
	definition := `realm: dev
clusters:
  - name: main
    services: [{name: main-1, server: s1}]
    stores:
      - {name: small, message_limit: 1, durables: [{name: d, type: standard, dead_letter: dead}]}
      - {name: dead}
endpoints: [{name: small, store: small}]
`
	if _, err := c.Admin().ApplyRealm(t.Context(), []byte(definition), "realm.yaml"); err != nil {
		t.Fatal(err)
	}
	feed.await("realm-applied", "revision 2")
	succeed(t, f, "pub", "small", "canary")
	output(t, "", "pub", "small", "canary", "--connect", f.Connect(), "--timeout", "1s") // it fails, perhaps only after the timeout
	feed.await("store-full", "store small")
	sub, err := c.Subscribe(t.Context(), "small", client.Durable("d"))
	if err != nil {
		t.Fatal(err)
	}
	d, err := sub.Receive(t.Context())
	if err == nil {
		err = d.Reject("canary")
	}
	if err != nil {
		t.Fatal(err)
	}
	feed.await("dead-letters", "durable d of store small moved")
	clients, err := c.Admin().Clients(t.Context())
	for _, info := range clients {
		if err == nil {
			_, err = admin.New(c).DisconnectClient(t.Context(), info.ID, 0)
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	feed.await("client-dropped", "an operator disconnected")
	state := filepath.Join(t.TempDir(), "main.state")
	steps := [][2]string{
		{"durable pause small d", "durable-changed"}, {"store purge small --yes", "messages-purged"},
		{"cluster read-only main", "read-only"}, {"cluster read-write main", "read-write"},
		{"cluster suspend main", "cluster-suspended"}, {"cluster save main --output " + state, "state-saved"},
		{"cluster load main " + state + " --replace", "state-loaded"}, {"cluster resume main", "cluster-resumed"},
	}
	for _, step := range steps {
		succeed(t, f, strings.Fields(step[0])...)
	}
	for _, step := range steps {
		feed.await(step[1], "")
	}
	var page admin.EventPage
	text := succeed(t, f, "events", "-o", "json")
	if err := json.Unmarshal([]byte(text), &page); err != nil || strings.Contains(text, "canary") {
		t.Fatalf("%v: %s", err, text)
	}
	if text := succeed(t, f, "events", "--cursor", page.Cursor, "--kind", "cluster,realm"); text != "" {
		t.Errorf("after the cursor:\n%s", text)
	}

	// The server has a low limit of open files.
	code, out, _ := output(t, "", "doctor", "--connect", f.Connect())
	for _, want := range []string{"WARNING  files         s1: the limit of open files is 1,024", "s1: median ", "ok       clock", "cluster main has 1 service"} {
		if code != 4 || !strings.Contains(out, want) {
			t.Errorf("doctor: exit status %d, want 4 and %q:\n%s", code, want, out)
		}
	}
}

// The new server advertises an address at which nothing listens, so only a relay reaches it.
func TestEventsOfAServerThatJoins(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	f, _ := startServers(t, 1, 0)
	feed := startFeed(t, "--connect", f.Connect())
	feed.await("server-started", "s1")
	ports, err := fleet.FreePorts(1)
	self, e := os.Executable()
	if err != nil || e != nil {
		t.Fatal(err, e)
	}
	more := fleet.New(self, os.Environ(), t.TempDir(), ports)
	more.More = []string{"--name", "late", "--core", "s1=" + f.Nodes[0].Peer, "--advertise-client", "127.0.0.1:0"}
	t.Cleanup(more.Kill)
	if err := more.Start(more.Nodes[0]); err != nil {
		t.Fatal(err)
	}
	feed.await("server-started", "late has started")
	if code, out, _ := output(t, "", "doctor", "--connect", f.Connect()); !strings.Contains(out, "late: does not know its published address") {
		t.Errorf("doctor: exit status %d:\n%s", code, out)
	}
	more.Stop(t.Context())
	feed.await("server-down", "late")
}
