//go:build integration

package setup

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/message"
)

// savedRealm has five clusters. A link copies the store of the one in memory into another. Its publisher also feeds a map.
const savedRealm = `realm: shop
clusters:
  - {name: c1, stores: [{name: s1, endpoint: true, durables: [{name: work, type: shared}]}]}
  - {name: c2, stores: [{name: s2, endpoint: true, durables: [{name: work, type: standard}]}]}
  - {name: c3, durability: async, stores: [{name: s3, endpoint: true, durables: [{name: work, type: shared}]}]}
  - {name: c4, stores: [{name: s4, endpoint: true, durables: [{name: work, type: shared}]}, {name: copy, endpoint: true, durables: [{name: kept, type: shared}]}]}
  - {name: c5, durability: memory, stores: [{name: s5, endpoint: true, maps: shared, durables: [{name: work, type: shared}, {name: values, type: map}]}]}
links: [{name: out, from: s5, to: copy}]
`

// seen has the bodies that workers and watchers have got.
type seen struct{ sync.Map }

func (s *seen) all(by string, bodies []string) bool {
	for _, body := range bodies {
		_, ok := s.Load(by + body)
		if !ok {
			return false
		}
	}
	return true
}

func (o *operator) stopAll(flags ...string) (said string) {
	o.fleet.StopBy(func() { said = o.run(append([]string{"server", "shutdown", "--all"}, flags...)...) }, o.fleet.Nodes...)
	return said
}

func (o *operator) startAll(flags ...string) {
	for _, n := range o.fleet.Nodes {
		n.StartWith(flags...)
	}
	o.run("cluster", "health", "--wait")
}

// A load that loses nothing is invisible. The tables have no retention, so they could not read their rows again.
func TestSaveAndLoadUnderRunningPrograms(t *testing.T) {
	o := newOperator(t)
	f, p, got := o.fleet, newPrograms(t), new(seen)
	f.StartAll()
	f.Apply(savedRealm)
	c := f.Client(client.OnEvent(func(e client.Event) {
		if e.Name == client.EventDataLoss || e.Reason == client.ReasonAvailableAfterDataLoss {
			t.Errorf("the client hears of a loss: %+v", e)
		}
	}))
	tables := map[string]*client.Table{}
	for _, store := range []string{"s1", "s5"} {
		tables[store] = must(c.Table(p.ctx, store, client.TableLog(t.TempDir())))
	}
	stores := []string{"s1", "s2", "s3", "s4", "s5"}
	for _, store := range stores {
		jobs, publisher := must(c.Subscribe(p.ctx, store, client.Durable("work"))), must(c.Publisher(p.ctx, store))
		p.repeat(store, func(body string) error {
			_, err := publisher.Publish(p.ctx, &message.Message{Key: body, Body: []byte(body)})
			return err
		})
		p.running.Go(func() { work(p, jobs, got) })
	}
	values := must(c.Map(p.ctx, "s5", "values"))
	p.running.Go(func() { watch(p, values, got) })

	for range 2 {
		p.awaitProgress()
		for i := range stores {
			o.run("cluster", "suspend", fmt.Sprint("c", i+1))
		}
		for i := range stores {
			cluster, state := fmt.Sprint("c", i+1), filepath.Join(t.TempDir(), "saved.state")
			o.run("cluster", "save", cluster, "--file", state)
			o.run("cluster", "load", cluster, state, "--replace")
			o.run("cluster", "resume", cluster)
		}
		p.awaitProgress()
		o.stopAll("--save")
		o.startAll()
	}
	p.awaitProgress()

	ledger := p.ledger()
	for _, store := range stores {
		await(t, "the worker of "+store, func() bool { return got.all("worker", ledger[store]) })
	}
	await(t, "the watcher", func() bool { return got.all("watcher", ledger["s5"]) })
	await(t, "the link", func() bool { return lacking(bodiesIn(p.ctx, c, "copy"), ledger["s5"]) == "" })
	for store, table := range tables {
		check(table.Wait(p.ctx, must(c.Publish(p.ctx, store, &message.Message{Key: "last"})).ID))
		for _, key := range ledger[store] {
			_, found, err := table.Get(key)
			if !found {
				t.Fatalf("the table of %s lacks %s: %v", store, key, err)
			}
		}
	}
	for _, e := range must(c.Admin().Status(p.ctx)).Problems {
		t.Errorf("the status has the problem %q", e)
	}
	p.end()
}

func work(p *programs, jobs *client.Subscription, got *seen) {
	for {
		d, err := jobs.Receive(p.ctx)
		if err != nil {
			p.endsWith("a worker", err)
			return
		}
		got.Store("worker"+string(d.Body()), true)
		_ = d.Ack() // otherwise the message comes again
	}
}

func watch(p *programs, values *client.Map, got *seen) {
	for d, err := range values.Watch(p.ctx) {
		if err != nil {
			p.endsWith("the watcher", err)
			return
		}
		if !d.EndOfSnapshot() {
			got.Store("watcher"+d.Key(), true)
		}
	}
}

const memoryRealm = "realm: shop\nclusters: [{name: main, durability: memory, stores: [{name: jobs, endpoint: true, durables: [{name: work, type: shared}]}]}]\n"

// versionOf publishes a message, and returns its lineage and id.
func versionOf(t *testing.T, c *client.Client, body string) (last client.Version) {
	must(c.Publish(t.Context(), "jobs", &message.Message{Body: []byte(body)}))
	for m, err := range c.Browse(t.Context(), "jobs") {
		check(err)
		last = m.Version()
	}
	return last
}

// Each step loads a file that lacks a confirmed message, except the first.
func TestOnlyALoadThatLosesNothingKeepsTheLineage(t *testing.T) {
	o := newOperator(t)
	f, state := o.fleet, filepath.Join(t.TempDir(), "saved.state")
	f.StartAll()
	f.Apply(memoryRealm)
	c := f.Client()
	last := versionOf(t, c, "first")
	step := func(what string, keeps bool) {
		t.Helper()
		next := versionOf(t, c, what)
		if (next.Lineage == last.Lineage) != keeps || next.Revision <= last.Revision {
			t.Errorf("%s: %+v follows %+v", what, next, last)
		}
		last = next
	}
	o.run("cluster", "suspend", "main")
	o.run("cluster", "save", "main", "--file", state)
	for _, keeps := range []bool{true, false} {
		o.run("cluster", "suspend", "main")
		o.run("cluster", "load", "main", state, "--replace")
		o.run("cluster", "resume", "main")
		step("the same file", keeps)
	}

	o.run("cluster", "suspend", "main")
	o.run("cluster", "save", "main")
	for _, n := range f.Nodes { // each server stops as its file describes it
		n.Stop()
		n.Start()
		f.AwaitState("main", n, "follower")
	}
	o.run("cluster", "resume", "main")
	step("a rolling restart", true)
	for _, n := range f.Nodes {
		n.Kill()
	}
	o.startAll("--load")
	step("an old file after a crash", false)
}

// Each of the servers leads for the first time since its start, and finds a file with the content of the cluster.
func TestANewLeaderWithLoadDoesNotResumeASavedCluster(t *testing.T) {
	o := newOperator(t)
	f := o.fleet
	for _, n := range f.Nodes {
		n.StartWith("--load")
	}
	f.Apply(memoryRealm)
	c := f.Client()
	versionOf(t, c, "first")
	o.run("cluster", "suspend", "main")
	o.run("cluster", "save", "main")
	for i, n := range f.Nodes {
		o.run("cluster", "lead", "main", fmt.Sprint("main-", i+1))
		await(t, "the decision of "+n.Name, func() bool { return decided.MatchString(n.LogText()) })
		if !f.Cluster("main").Suspended {
			t.Fatalf("server %s has resumed the cluster", n.Name)
		}
	}
	o.stopAll()
	o.startAll("--load")
	if !bodiesIn(t.Context(), c, "jobs")["first"] {
		t.Error("the next start has not loaded the state")
	}
}

var decided = regexp.MustCompile("the cluster begins empty|the cluster keeps its content|cluster resumed with its saved state")

func TestAStartThatPassesOverASavedStateSaysSo(t *testing.T) {
	o := newOperator(t)
	f := o.fleet
	f.StartAll()
	f.Apply(memoryRealm)
	c := f.Client()
	versionOf(t, c, "saved")
	o.run("cluster", "suspend", "main")
	o.run("cluster", "save", "main")
	o.run("cluster", "resume", "main") // so the files may be stale
	o.stopAll()
	o.startAll()
	versionOf(t, c, "newer")
	const name = "main.main-1.state"
	for _, command := range [][]string{{"status", "--check"}, {"doctor"}} {
		out, err := o.try(command...)
		if err == nil || !strings.Contains(out, name) {
			t.Errorf("%s ends with %v: %s", command[0], err, out)
		}
	}
	o.run("durable", "restore", "jobs", "work", stateOf(f.Nodes[0], name), "--round", "1")
	expect(t, bodiesIn(t.Context(), c, "jobs"), "map[newer:true saved:true]")
	o.stopAll("--save")
	o.startAll("--load")
	expect(t, o.run("state", "export", stateOf(f.Nodes[0], "*.set-aside"), "--store", "jobs"), "saved")
}

func TestAStartLoadsTheStateOfAShutdownOnce(t *testing.T) {
	o := newOperator(t)
	f := o.fleet
	f.StartAll()
	f.Apply(memoryRealm)
	c := f.Client()
	versionOf(t, c, "saved")
	o.stopAll("--save")
	o.startAll()
	versionOf(t, c, "newer")
	expect(t, bodiesIn(t.Context(), c, "jobs"), "map[newer:true saved:true]")
	for _, n := range f.Nodes {
		await(t, "the renamed file", func() bool { return len(must(filepath.Glob(filepath.Join(n.Data, "*", "*.state")))) == 0 })
	}
	o.stopAll()
	o.startAll()
	versionOf(t, c, "newest")
	expect(t, bodiesIn(t.Context(), c, "jobs"), "map[newest:true]")
}

// A server that was killed after the save leaves no note. The other two still prove that the cluster did not continue.
func TestAMajorityLoadsItsSavedState(t *testing.T) {
	o := newOperator(t)
	f := o.fleet
	f.StartAll()
	f.Apply(memoryRealm)
	c := f.Client()
	versionOf(t, c, "saved")
	o.stopAll("--save")
	check(os.Remove(stateOf(f.Nodes[0], ".*.final")))
	o.startAll()
	versionOf(t, c, "newer")
	expect(t, bodiesIn(t.Context(), c, "jobs"), "map[newer:true saved:true]")
}

func stateOf(n *harness.Node, name string) string {
	return must(filepath.Glob(filepath.Join(n.Data, "*", name)))[0]
}
