//go:build integration

package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	perdurepb "github.com/perdure/perdure/api/perdure/v1"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/internal/base/memory"
	"github.com/perdure/perdure/server/internal/base/peers"
	"github.com/perdure/perdure/store"
)

// shortages are the columns of writers. With large, the short servers blame the stores to which they write.
var shortages = []struct {
	name        string
	disk, large bool
	stage       memory.Stage
}{
	{name: "none"},
	{name: "disk", disk: true},
	{name: "short", stage: memory.Short},
	{name: "full", stage: memory.Full},
	{name: "spent", stage: memory.Spent},
	{name: "exhausted", stage: memory.Exhausted},
	{name: "short and large", stage: memory.Short, large: true},
	{name: "full and large", stage: memory.Full, large: true},
	{name: "spent and large", stage: memory.Spent, large: true},
	{name: "exhausted and large", stage: memory.Exhausted, large: true},
}

// writers has an x for each shortage that stops a writer. They run in this order.
var writers = []struct {
	stopped, name string
	passes        func(*shortCluster) bool
}{
	{". x .xxx xxxx", "publish", (*shortCluster).publishes},
	{". x .xxx xxxx", "transaction", func(c *shortCluster) bool { return c.works(3, false, "a", "b") }},
	{". x ..xx ..xx", "fan-out", func(c *shortCluster) bool { return c.works(4, true, "a", "b") }},
	{". x .... ...x", "drain", func(c *shortCluster) bool { return c.works(5, false, "a") }},
	{". x .... ...x", "drain with the reserve", func(c *shortCluster) bool { return c.works(6, true, "a") }},
	{". x .... ....", "move", (*shortCluster).moves},
	{". x .... ....", "redrive", (*shortCluster).redrives},
	{". . .... ....", "dead letter", func(c *shortCluster) bool { return c.rejects(2) }},
	{". x ..xx xxxx", "link from a small store", func(c *shortCluster) bool { return c.forwards("small") }},
	{". x .... xxxx", "link from a large store", func(c *shortCluster) bool { return c.forwards("large") }},
	{". x .xxx xxxx", "recovery", (*shortCluster).recovers},
	{". . ..xx ..xx", "new durable", (*shortCluster).createsDurable},
	{". x ..xx ..xx", "load", (*shortCluster).loads},
}

func TestEachWriterUnderEachShortage(t *testing.T) {
	t.Parallel()
	for column, s := range shortages {
		t.Run(s.name, func(t *testing.T) {
			testnet.Bubble(t, func(t *testing.T) {
				c := openShortCluster(t)
				report := peers.Shortage{Memory: &memory.Shortage{Stage: s.stage}}
				if s.disk {
					report.Short = []realm.Durability{realm.Memory}
				}
				for _, st := range c.Realm.View().Cluster("main").Stores {
					if st.Name == "large" || s.large && st.Name != "small" {
						report.Memory.Large = append(report.Memory.Large, st.ID)
					}
				}
				for _, f := range c.followers {
					report.Server = f.Process.ServerID()
					c.Peers.Shortages.Note(report, time.Now().Add(time.Hour))
				}
				for _, w := range writers {
					want := strings.ReplaceAll(w.stopped, " ", "")[column] == '.'
					if got := w.passes(c); got != want {
						t.Errorf("%s passes: %v, want %v", w.name, got, want)
					}
				}
			})
		})
	}
}

const shortRealm = `
realm: test
amqp: {vhosts: [{name: /, cluster: main}]}
clusters:
  - name: main
    durability: memory
    services: [{name: main-1, server: s1}, {name: main-2, server: s2}, {name: main-3, server: s3}]
    stores:
      - {name: jobs, durables: [{name: work, type: shared, dead_letter: failed}]}
      - {name: failed}
      - {name: results, endpoint: true, durables: [{name: audit, type: standard}]}
      - {name: small, endpoint: true}
      - {name: large, endpoint: true}
      - {name: small-copy, retention: {time: 1h}}
      - {name: large-copy, retention: {time: 1h}}
endpoints:
  - {name: jobs, store: jobs, default_durable: work, template: ftl.shared.template}
links:
  - {name: small, from: small, to: small-copy}
  - {name: large, from: large, to: large-copy}
`

// shortCluster is a leader with work for each writer: a subscriber holds the jobs 2 to 6, job 1 is a dead letter, and each link is paused at a message.
type shortCluster struct {
	*node
	followers []*node
	worker    *subscribing
}

func openShortCluster(t *testing.T) *shortCluster {
	addrs := freeAddresses(t, 3)
	var nodes []*node
	for i, addr := range addrs {
		config := single(t)
		config.Name, config.Core, config.ListenPeer = fmt.Sprint("s", i+1), "s1="+addrs[0], addr
		n := open(t, config)
		n.until("it is registered", func() bool { return n.Process.ServerID() != 0 && n.Realm.View() != nil })
		nodes = append(nodes, n)
	}
	c := &shortCluster{node: nodes[0], followers: nodes[1:]}
	c.apply(shortRealm)
	time.Sleep(5 * time.Second)
	must(leader(t, nodes).lead("main-1"))
	time.Sleep(time.Second)
	for _, link := range []string{"small", "large"} {
		must(c.admin.PauseLink(c.ctx(), &perdurepb.PauseLinkRequest{Link: link, Paused: true}))
		c.mustPublisher(link).stored(1, 1, bodies("x"))
	}
	c.mustPublisher("jobs").stored(1, 1, bodies("1", "2", "3", "4", "5", "6"))
	c.worker = c.mustSubscriber(&perdurepb.SubscribeOpen{Endpoint: "jobs", Process: 1})
	c.worker.receive(6)
	if !c.rejects(1) {
		t.Fatal("the first job has not become a dead letter")
	}
	return c
}

// admitted accepts no other refusal than STORE_FULL.
func (c *shortCluster) admitted(e *perdurepb.Error) bool {
	c.t.Helper()
	if e != nil && e.Reason != perdurepb.Reason_REASON_STORE_FULL {
		c.t.Fatalf("the refusal is %v", e)
	}
	return e == nil
}

func (c *shortCluster) succeeds(_ any, err error) bool {
	c.t.Helper()
	return err == nil || c.admitted(reasonOf(c.t, err))
}

func (c *shortCluster) publishes() bool {
	return c.admitted(c.mustPublisher("results").publish(1, 1, bodies("x")).Error)
}

func (c *shortCluster) works(job uint64, reserve bool, results ...string) bool {
	opened := c.worker.opened
	acked := &perdurepb.Transaction_Acked{Endpoint: "jobs", DurableId: opened.DurableId, Lineage: opened.Lineage, Ranges: []uint64{job, job}}
	head := &perdurepb.Transaction{Posts: []*perdurepb.Transaction_Post{postTo("results")}, Acked: []*perdurepb.Transaction_Acked{acked}, UseReserve: reserve}
	return c.admitted(c.mustPublisher("jobs").transact(1, 1, transactionOf(c.t, head, bodies(results...))).Error)
}

// moves names queues that do not exist. The leader looks for them only after the admission.
func (c *shortCluster) moves() bool {
	messages, _, _ := c.Realm.View().Realm.VirtualHosts[0].Stores()
	_, err := c.admin.MoveMessages(c.ctx(), &perdurepb.MoveMessagesRequest{
		Store: messages, Durable: "a", To: "b", Ids: []uint64{1}, Batch: bodies("x"), Key: make([]byte, store.DigestLen),
	})
	e := reasonOf(c.t, err)
	return e.Reason == perdurepb.Reason_REASON_NO_SUCH_DURABLE || c.admitted(e)
}

func (c *shortCluster) redrives() bool {
	before := c.last("jobs")
	return c.succeeds(c.admin.RedriveDeadLetters(c.ctx(), &perdurepb.RedriveDeadLettersRequest{Store: "failed"})) && c.last("jobs") > before
}

func (c *shortCluster) rejects(job uint64) bool {
	before := c.last("failed")
	c.worker.say(&perdurepb.SubscribeRequest{Settle: &perdurepb.Settle{Rejects: []*perdurepb.Reject{{First: job, Last: job}}}})
	time.Sleep(time.Second)
	return c.last("failed") > before
}

func (c *shortCluster) forwards(link string) bool {
	before := c.last(link + "-copy")
	must(c.admin.PauseLink(c.ctx(), &perdurepb.PauseLinkRequest{Link: link}))
	time.Sleep(3 * time.Second)
	return c.last(link+"-copy") > before
}

// recovers brings no message, because the cluster has lost none.
func (c *shortCluster) recovers() bool {
	return c.succeeds(c.admin.RecoverMessages(c.ctx(), &perdurepb.RecoverMessagesRequest{Store: "results"}))
}

func (c *shortCluster) createsDurable() bool {
	return c.succeeds(c.subscriber(&perdurepb.SubscribeOpen{Endpoint: "jobs", Durable: "new", Kind: perdurepb.Kind_KIND_SHARED, Process: 1}))
}

func (c *shortCluster) loads() bool {
	c.suspend()
	file, _, _ := c.save(&perdurepb.SaveClusterRequest{})
	return c.succeeds(c.load(&perdurepb.LoadOpen{Cluster: "main", Replace: true}, file))
}
