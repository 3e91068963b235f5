//go:build integration

package amqp

import (
	"flag"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/client/backup"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/server"
)

var manyDelayed = flag.Int("delayed", 2000, "messages of TestDelayedMessagesOutliveFaults")

// Messages become due for two minutes, and all faults fall into that time. Each body has its number, and the earliest time of its arrival.
func TestDelayedMessagesOutliveFaults(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		total, dir := *manyDelayed, filepath.Join(t.TempDir(), "backup")
		nodes := startInTwoSites(t)
		advance := func() {
			before := nodes[0].delayedMessages()
			if before == 0 {
				t.Fatal("no message waits for the next fault")
			}
			eventually(t, "further messages are due", func() bool {
				time.Sleep(2 * time.Second)
				return nodes[0].delayedMessages() < before
			})
		}
		publishManyDelayed(nodes[0].channel().confirms(), total)
		advance()
		nodes = withoutLeader(nodes)
		advance()
		must(backup.Create(t.Context(), nodes[0].Connect(), dir))
		for _, n := range nodes {
			n.Kill()
		}

		nodes = startInTwoSites(t)
		must(must(backup.Read(dir)).Restore(t.Context(), nodes[0].Connect()))
		advance()
		admin := admin.New(nodes[0].Connect())
		eventually(t, "the switch", func() bool {
			time.Sleep(time.Second) // the standby site copies the restored state first
			_, err := admin.SwitchSite(t.Context(), "west", "")
			return err == nil
		})
		advance()
		nodes = withoutLeader(nodes)
		for nodes[0].delayedMessages() > 0 {
			before := nodes[0].delayedMessages()
			eventually(t, "the rest arrives", func() bool {
				time.Sleep(10 * time.Second)
				return nodes[0].delayedMessages() < max(before, 1)
			})
		}
		nodes[0].auditDelayed(total)
	})
}

func startInTwoSites(t *testing.T) []*node {
	nodes := start(t, 6, func(c *server.Config) { c.Core = strings.Join(strings.Split(c.Core, ",")[:3], ",") })
	nodes[0].Apply(`realm: shop
sites: [{name: east, servers: [s1, s2, s3]}, {name: west, servers: [s4, s5, s6]}]
clusters: [{name: main, durability: async, sites: [east, west], standby: async}]
amqp: {vhosts: [{name: /, cluster: main}]}
`)
	for _, n := range nodes {
		eventually(t, "the gateway has the virtual host", func() bool { return n.gateway.virtualHost("/") != nil })
	}
	return nodes
}

// withoutLeader kills the server that leads the cluster, and returns the others.
func withoutLeader(nodes []*node) []*node {
	t, admin, at := nodes[0].T, admin.New(nodes[0].Connect()), -1
	eventually(t, "the cluster has a leader", func() bool {
		c := must(admin.Status(t.Context())).Clusters[0]
		at = slices.IndexFunc(nodes, func(n *node) bool { return n.Config.Name == c.Leader })
		return at >= 0
	})
	nodes[at].crash()
	return slices.Delete(nodes, at, at+1)
}

func publishManyDelayed(ch testChannel, total int) {
	ch.behindLater("work")
	for first := 0; first < total; first += 1000 {
		var frames []byte
		end := min(first+1000, total)
		for i := first; i < end; i++ {
			ms := 10_000 + total/20 + i%1000*120 // a longer run needs more time until all wait
			due := time.Now().Add(time.Duration(ms) * time.Millisecond)
			frames = append(frames, ch.frames(method{Exchange: "later", Key: "work"}, withDelay(ms), fmt.Sprint(i, due.UnixNano()))...)
		}
		ch.write(frames)
		equal(ch.t, "refused messages", strings.Count(ch.outcomes(uint64(first+1), uint64(end)), "-"), 0)
	}
	ch.close()
}

// auditDelayed checks when each message has entered the queue work, and that a consumer gets each once.
func (n *node) auditDelayed(total int) {
	t, owed := n.T, map[string]bool{}
	for s, err := range n.Connect().Browse(t.Context(), "amqp", client.OfDurable("work")) {
		body := string(must(s, err).Body())
		var number, due int64
		must(fmt.Sscan(body, &number, &due))
		if early := time.Unix(0, due).Sub(s.Stamp()); early > 0 || owed[body] {
			t.Fatalf("message %d has arrived %v early; twice: %v", number, early, owed[body])
		}
		owed[body] = true
	}
	equal(t, "messages in the queue", len(owed), total)
	ch := n.channel()
	ch.call(method{ID: wire.BasicConsume, Queue: "work", NoAck: true})
	for range len(owed) {
		delete(owed, ch.next().body)
	}
	equal(t, "messages that the consumer lacks", len(owed), 0)
	ch.quiet()
}
