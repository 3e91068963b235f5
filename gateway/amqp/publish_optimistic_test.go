//go:build integration

package amqp

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/message"
)

// optimisticWere checks how many messages were committed and aborted in optimistic publishes since the last call.
func (n *node) optimisticWere(committed, aborted uint64) {
	n.T.Helper()
	counts := &n.gateway.counts.optimistic
	equal(n.T, "the committed and aborted optimistic publishes", [2]uint64{counts.committed.Swap(0), counts.aborted.Swap(0)}, [2]uint64{committed, aborted})
}

// syncPublisher is a channel that waits for its publishes in one of three ways.
type syncPublisher struct {
	testChannel
	mode string
	sent uint64
}

func inEachMode(t *testing.T, test func(t *testing.T, mode string)) {
	t.Parallel()
	for _, mode := range []string{"confirms", "transactions", "neither"} {
		t.Run(mode, func(t *testing.T) { test(t, mode) })
	}
}

func (n *node) syncPublisher(mode string, h ...hello) *syncPublisher {
	pub := &syncPublisher{testChannel: n.channel(h...), mode: mode}
	switch mode {
	case "confirms":
		pub.confirms()
	case "transactions":
		pub.call(method{ID: wire.TxSelect})
	}
	return pub
}

// begin publishes a mandatory message, and commits it.
func (pub *syncPublisher) begin(exchange, key, body string, p wire.Properties) {
	pub.publishWith(method{Exchange: exchange, Key: key, Mandatory: true}, p, body)
	if pub.mode == "transactions" {
		pub.send(method{ID: wire.TxCommit})
	}
}

// finish waits until the oldest unfinished message is stored.
func (pub *syncPublisher) finish() {
	pub.t.Helper()
	pub.sent++
	switch pub.mode {
	case "confirms":
		equal(pub.t, "the confirmation", pub.outcomes(pub.sent, pub.sent), "+")
	case "transactions":
		pub.expect(wire.TxCommitOK)
	default:
		pub.call(method{ID: wire.ChannelFlow, Active: true})
	}
}

func (pub *syncPublisher) store(exchange, key, body string) {
	pub.t.Helper()
	pub.begin(exchange, key, body, wire.Properties{})
	pub.finish()
}

// onLagging runs a test in each mode, with a channel at the leader, and a syncPublisher at the third server. That learns of each change 50 ms late.
// The exchange x routes the key k to the queue old, and nothing to the queue new.
func onLagging(t *testing.T, test func(t *testing.T, nodes []*node, admin testChannel, pub *syncPublisher)) {
	inEachMode(t, func(t *testing.T, mode string) {
		onSeveral(t, 3, func(t *testing.T, nodes []*node) {
			lead(nodes, 0)
			admin, pub := nodes[0].channel(), nodes[2].syncPublisher(mode)
			admin.exchange("x", "direct")
			admin.queue("old", "x-expires", 600000)
			admin.queue("new")
			admin.bind("old", "x", "k")
			time.Sleep(2 * time.Second)
			pub.store("x", "k", "first")
			nodes[2].optimisticWere(1, 0)
			admin.has("old", "first")
			nodes[0].Network().Set(testnet.OneWay("s1", "s3"), testnet.Link{Latency: 50 * time.Millisecond})
			test(t, nodes, admin, pub)
		})
	})
}

func TestReroutedOptimisticPublishKeepsOrderAndProperties(t *testing.T) {
	onLagging(t, func(t *testing.T, nodes []*node, admin testChannel, pub *syncPublisher) {
		admin.call(method{ID: wire.QueueUnbind, Queue: "old", Exchange: "x", Key: "k"})
		admin.bind("new", "x", "k")
		pub.begin("x", "other", "1", wire.Properties{Present: wire.HasHeaders, Headers: args("BCC", []string{"k"})})
		time.Sleep(10 * time.Millisecond)
		pub.begin("", "new", "2", wire.Properties{})
		pub.count("new")
		nodes[2].optimisticWere(0, 1)
		first := admin.get("new")
		equal(t, "the first message", first.body, "1")
		equal(t, "its headers", first.props.Headers, "")
		admin.has("new", "2")
		admin.has("old")
		equal(t, "the published messages", nodes[2].gateway.counts.published.Load(), 3)
	})
}

func TestOnlyCurrentRoutesReturnOrRefuse(t *testing.T) {
	onLagging(t, func(_ *testing.T, nodes []*node, admin testChannel, pub *syncPublisher) {
		admin.bind("new", "x", "fresh")
		pub.store("x", "fresh", "new binding")
		admin.exchange("y", "fanout")
		admin.bind("new", "y", "")
		pub.store("y", "", "new exchange")
		pub.quiet()
		admin.has("new", "new binding", "new exchange")
		nodes[2].optimisticWere(0, 0)

		admin.call(method{ID: wire.QueueUnbind, Queue: "old", Exchange: "x", Key: "k"})
		pub.store("x", "k", "returned")
		pub.expect(wire.BasicReturn)
		time.Sleep(maxOptimisticPause)
		admin.call(method{ID: wire.ExchangeDelete, Exchange: "y"})
		pub.begin("y", "", "refused", wire.Properties{})
		equal(pub.t, "the cause", pub.closedWith(wire.NotFound, "no exchange 'y'").Cause, wire.BasicPublish)
		nodes[2].optimisticWere(0, 2)
		admin.has("old")
		admin.has("new")
	})
}

func TestConsumersRerouteNoOptimisticPublish(t *testing.T) {
	onLagging(t, func(_ *testing.T, nodes []*node, admin testChannel, pub *syncPublisher) {
		other := nodes[1].channel()
		tag := other.consume("old")
		pub.store("x", "k", "1")
		other.ack(other.receive("1").Tag)
		other.call(method{ID: wire.BasicCancel, Consumer: tag})
		admin.queue("old", "x-expires", 600000)
		pub.store("x", "k", "2")
		nodes[2].optimisticWere(2, 0)

		admin.consume("new") // the lifetime of this message depends on that consumer
		pub.begin("", "new", "instant", wire.Properties{Present: wire.HasExpiration, Expiration: "0"})
		pub.finish()
		admin.receive("instant")
		nodes[2].optimisticWere(0, 0)
	})
}

// The client changes the topology as a gateway of release 0.4.0 does.
func TestWriterThatMovesOnlyTheHeadEndsOptimisticPublishes(t *testing.T) {
	onLagging(t, func(t *testing.T, nodes []*node, admin testChannel, pub *syncPublisher) {
		admin.bind("new", "amq.fanout", "")
		time.Sleep(time.Second)
		c := nodes[0].keeper()
		m := must(c.Map(t.Context(), "amqp-topology", "topology", client.MustExist()))
		tx := c.Tx().ExpectVersion(m, "head", must(m.Get(t.Context(), "head")).Version())
		tx.Put(m, "b/old-1", []byte(args("source", "x", "target", "amq.fanout", "to-exchange", true, "key", "k")))
		must(tx.Put(m, "head", []byte("old-2")).Commit(t.Context()))
		pub.store("x", "k", "lost")
		nodes[2].optimisticWere(0, 1)
		time.Sleep(maxOptimisticPause)
		pub.store("x", "k", "on the head")
		admin.consume("old")
		time.Sleep(time.Second)
		admin.consume("old")
		pub.store("x", "k", "on the routes")
		nodes[2].optimisticWere(2, 0)
		admin.has("new", "lost", "on the head", "on the routes")
	})
}

func TestOptimisticPublishWithoutAnswerIsStoredOnce(t *testing.T) {
	onLagging(t, func(_ *testing.T, nodes []*node, admin testChannel, pub *syncPublisher) {
		nodes[0].Network().Set(testnet.OneWay("s1", "s3"), testnet.Link{Silent: true})
		pub.begin("x", "k", "once", wire.Properties{})
		eventually(pub.t, "the message is stored", func() bool { return admin.count("old") == 1 })
		admin.bind("new", "x", "k") // the condition of the repeat no longer holds
		nodes[0].crash()
		pub.finish()
		nodes[2].optimisticWere(1, 0)
		equal(pub.t, "the messages", fmt.Sprint(pub.count("old"), pub.count("new")), "1 0")
	})
}

// moveVirtualHost moves its stores to another storage class.
func (n *node) moveVirtualHost(servers int) {
	admin := admin.New(n.Connect())
	must(admin.SuspendCluster(n.T.Context(), "main"))
	n.Apply(shop(servers, ", durability: sync"))
	eventually(n.T, "the cluster is resumed", func() bool { return admin.ResumeCluster(n.T.Context(), "main") == nil })
}

// publishFromAfar lets the only login of a gateway publish through the host "far", whose links can fail alone.
func (n *node) publishFromAfar() {
	far := must(client.Connect(n.T.Context(), n.ClientAddr(), client.WithDialer(n.Network().Host("far").Dial)))
	s := n.sharedClients()[0]
	s.mu.Lock()
	defer s.mu.Unlock()
	near := s.mu.client
	n.T.Cleanup(func() { closeNow(near) })
	s.mu.client = far
}

func TestOptimisticPublishWithoutAnswerOutlivesMoveOfItsStore(t *testing.T) {
	t.Parallel()
	for lost, name := range []string{"won", "lost"} {
		t.Run(name, func(t *testing.T) {
			inEachMode(t, func(t *testing.T, mode string) {
				onOne(t, func(t *testing.T, n *node) { moveDuringOptimisticPublish(t, n, n.syncPublisher(mode), uint64(lost)) })
			})
		})
	}
}

func moveDuringOptimisticPublish(t *testing.T, n *node, pub *syncPublisher, aborted uint64) {
	admin := n.channel()
	admin.queue("old")
	admin.queue("new")
	admin.bind("old", "amq.fanout", "")
	pub.store("", "old", "near")
	n.publishFromAfar()
	pub.store("", "old", "far")
	n.optimisticWere(2, 0)
	n.Network().Set(testnet.OneWay("far", "s1"), testnet.Link{Latency: 100 * time.Millisecond})
	n.Network().Set(testnet.OneWay("s1", "far"), testnet.Link{Silent: true})
	pub.begin("amq.fanout", "", "once", wire.Properties{})
	time.Sleep(10 * time.Millisecond)
	if aborted == 1 {
		admin.bind("new", "amq.fanout", "")
	}
	time.Sleep(200 * time.Millisecond)
	equal(t, "the messages before the move", uint64(admin.count("old")), 3-aborted)
	n.Network().Set(testnet.OneWay("far", "s1"), testnet.Link{Cut: true})
	n.moveVirtualHost(1)
	n.optimisticWere(0, 0)
	n.Network().Heal()
	pub.finish()
	n.optimisticWere(1-aborted, aborted)
	equal(t, "the messages", fmt.Sprint(pub.count("old"), pub.count("new")), fmt.Sprint(3, aborted))
}

// Such a body is in recycled memory, which these tests overwrite when the gateway gives it back.
func TestOptimisticPublishKeepsItsRecycledBody(t *testing.T) {
	onLagging(t, func(t *testing.T, nodes []*node, admin testChannel, pub *syncPublisher) {
		body := noise(40 << 10)
		pub.store("x", "k", body)
		admin.bind("new", "x", "k")
		pub.store("x", "k", body)
		nodes[2].optimisticWere(1, 1)
		admin.has("old", body, body)
		admin.has("new", body)
		time.Sleep(maxOptimisticPause)
		pub.store("x", "nowhere", body)
		equal(t, "the returned body is whole", pub.expect(wire.BasicReturn).body == body, true)
	})
}

func TestOptimisticPublishesOutliveMoveOfTheirStore(t *testing.T) {
	onLagging(t, func(t *testing.T, nodes []*node, _ testChannel, pub *syncPublisher) {
		moved := make(chan struct{})
		go func() {
			defer close(moved)
			time.Sleep(200 * time.Millisecond)
			nodes[0].moveVirtualHost(3)
		}()
		for _, body := range numbers(0, 40) {
			pub.store("", "new", body)
		}
		<-moved
		equal(t, "the messages", pub.count("new"), 40)
		time.Sleep(2 * maxOptimisticPause)
		committed := nodes[2].gateway.counts.optimistic.committed.Load()
		pub.store("", "new", "last")
		equal(t, "the committed optimistic publishes", nodes[2].gateway.counts.optimistic.committed.Load(), committed+1)
	})
}

func TestGroupOfOptimisticPublishesGivesEachMessageItsReceipt(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		lead(nodes, 0)
		var channels []testChannel
		for _, name := range numbers(0, 5) {
			ch := nodes[2].channel().confirms()
			ch.queue(name)
			channels = append(channels, ch)
		}
		time.Sleep(3 * time.Second)
		admin := admin.New(nodes[0].keeper())
		for d, err := range admin.Durables(t.Context(), "amqp", "") {
			if strings.HasPrefix(must(d, err).Name, "3#") {
				equal(t, "deleting", admin.DeleteDurable(t.Context(), "amqp", d.Name), nil)
			}
		}
		nodes[0].Network().Set(testnet.OneWay("s1", "s3"), testnet.Link{Latency: 50 * time.Millisecond})
		for i, ch := range channels {
			ch.publish("", fmt.Sprint(i), "m")
			time.Sleep(time.Millisecond)
		}
		signs := ""
		for _, ch := range channels {
			signs += ch.outcomes(1, 1)
		}
		equal(t, "the confirmations", signs, "+++-+")
		nodes[2].optimisticWere(5, 0)
	})
}

func TestOptimisticPublishDoesNotWaitForRoom(t *testing.T) {
	onOneWith(t, ", byte_limit: 64KiB, max_message_size: 16KiB", func(_ *testing.T, n *node) {
		pub, body := n.syncPublisher("confirms"), strings.Repeat("x", 10<<10)
		pub.queue("work")
		pub.queue("short", "x-max-length", 1, "x-overflow", "reject-publish")
		pub.queue("light", "x-max-length-bytes", 5000)
		pub.store("", "short", "")
		pub.store("", "light", "")
		n.optimisticWere(0, 0)
		for range 6 {
			pub.store("", "work", body)
		}
		tag := pub.get("work").Tag
		pub.begin("", "work", body, wire.Properties{})
		pub.ack(tag)
		pub.finish()
		n.optimisticWere(6, 1)
	})
}

func TestOptimisticPublishDoesNotWaitForSuspendedCluster(t *testing.T) {
	inEachMode(t, func(t *testing.T, mode string) {
		onOne(t, func(t *testing.T, n *node) {
			admin, first, second := admin.New(n.Connect()), n.syncPublisher(mode), n.syncPublisher(mode)
			first.queue("work")
			must(admin.SuspendCluster(t.Context(), "main"))
			for _, pub := range []*syncPublisher{first, second} { // the second optimistic publish must not wait behind the first message
				pub.begin("", "work", "m", wire.Properties{})
				time.Sleep(2 * maxOptimisticPause)
				n.optimisticWere(0, 1)
			}
			equal(t, "resuming", admin.ResumeCluster(t.Context(), "main"), nil)
			first.finish()
			second.finish()
			first.has("work", "m", "m")
		})
	})
}

// The first optimistic publish is under way, and the second waits for the next group commit.
func TestOrphanedOptimisticPublishesEnd(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		lead(nodes, 0)
		first, second := nodes[2].syncPublisher("confirms"), nodes[2].syncPublisher("confirms")
		first.queue("work")
		first.store("", "work", "before")
		nodes[2].isolate(testnet.Link{Silent: true})
		for _, pub := range []*syncPublisher{first, second} {
			pub.begin("", "work", "orphan", wire.Properties{})
			time.Sleep(10 * time.Millisecond)
			equal(t, "closing", pub.Close(), nil)
		}
		time.Sleep(orphanTime + 5*time.Second)
		equal(t, "the connections", len(nodes[2].gateway.connections()), 0)
		nodes[2].Network().Heal()
		time.Sleep(5 * time.Second)
		if count := nodes[0].channel().count("work"); count > 2 {
			t.Errorf("the queue has %d messages, although the last one was never sent", count)
		}
	})
}

func TestPostponedPublishKeepsItsMoment(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		pub, other := n.syncPublisher("transactions"), n.channel()
		pub.queue("work")
		unbind := method{ID: wire.QueueUnbind, Queue: "work", Exchange: "amq.fanout"}
		for ch, pause := range map[testChannel]time.Duration{pub.testChannel: 0, other: 10 * commitWait} {
			pub.bind("work", "amq.fanout", "")
			pub.publish("amq.fanout", "", "bound")
			time.Sleep(pause)
			ch.call(unbind)
			pub.call(method{ID: wire.TxCommit})
			other.has("work", "bound")
		}
		pub.publish("", "work", "rolled back")
		pub.call(method{ID: wire.TxRollback})
		pub.publish("", "work", "small", strings.Repeat("x", batchBytes), "last")
		pub.call(method{ID: wire.TxCommit})
		other.has("work", "small", strings.Repeat("x", batchBytes), "last")
		pub.publish("", "work", "closed")
		pub.ack(99)
		pub.closedWith(wire.PreconditionFailed, "unknown delivery tag")
		other.has("work")
		n.optimisticWere(0, 0)
		time.Sleep(time.Second)
		for _, c := range n.gateway.connections() {
			waits, _ := c.inputMemory.waiting()
			equal(t, "a connection holds memory", waits, false)
		}
	})
}

func TestWorkerPublishesOptimisticallyWithItsAcknowledgement(t *testing.T) {
	onLagging(t, func(t *testing.T, nodes []*node, admin testChannel, pub *syncPublisher) {
		admin.queue("jobs")
		admin.publish("", "jobs", "won", "lost")
		admin.count("jobs")
		for range 2 {
			job := pub.get("jobs")
			if job.body == "lost" {
				admin.bind("new", "x", "k")
			}
			pub.publish("x", "k", job.body)
			pub.ack(job.Tag)
			if pub.mode == "transactions" {
				time.Sleep(commitWait / 2)
				pub.send(method{ID: wire.TxCommit})
			}
			pub.finish()
		}
		pub.close()
		nodes[2].optimisticWere(1, 1)
		equal(t, "the jobs", admin.count("jobs"), 0)
		admin.has("old", "won", "lost")
		admin.has("new", "lost")
	})
}

func TestPublisherMayNameOnlyTheRoutes(t *testing.T) {
	onGuarded(t, func(t *testing.T, g *guarded) {
		g.channel(g.as("cook")).queue("work")
		g.syncPublisher("confirms", g.as("publish")).store("", "work", "m")
		g.optimisticWere(1, 0)
		equal(t, "the audit log has a refusal", g.Audited("PERMISSION_DENIED"), false)
		reader := g.channel(g.as("subscribe"))
		reader.publish("", "work", "m")
		reader.closedWith(wire.AccessRefused, "publish")
		g.optimisticWere(0, 0)
		for _, c := range []struct {
			user, endpoint, key string
			want                error
		}{
			{"publish", "amqp", "routes", client.ErrConflict},
			{"publish", "amqp", "v/format", client.ErrPermissionDenied},
			{"subscribe", "amqp", "routes", client.ErrPermissionDenied},
			{"neighbour", "amqp.second", "routes", client.ErrPermissionDenied},
		} {
			tx := g.Connect(client.WithCredentials(client.Token(g.token(c.user, time.Hour)))).Tx().Publish(c.endpoint, &message.Message{})
			_, err := tx.ExpectVersionIn("amqp-topology", "topology", c.key, client.Version{Lineage: 1, Revision: 1}).Commit(t.Context())
			if !errors.Is(err, c.want) {
				t.Errorf("%+v: got %v", c, err)
			}
		}
	})
}
