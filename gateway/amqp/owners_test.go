//go:build integration

package amqp

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/client/backup"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/testnet"
)

var (
	declareOwn  = method{ID: wire.QueueDeclare, Queue: "own", Exclusive: true}
	consumeSole = method{ID: wire.BasicConsume, Queue: "sole", Exclusive: true}
)

// Each client repeats its methods once, in the order of the Java client's recovery: exchanges, queues, bindings, consumers.
func TestClientReturnsBeforeItsGatewayIsRemoved(t *testing.T) {
	t.Parallel()
	clients := [][]method{{
		{ID: wire.ExchangeDeclare, Exchange: "events", Type: "fanout", AutoDelete: true},
		{ID: wire.QueueDeclare, Queue: "temporary", AutoDelete: true},
		declareOwn,
		{ID: wire.QueueBind, Queue: "own", Exchange: "events"},
		{ID: wire.BasicConsume, Queue: "temporary"},
		{ID: wire.BasicConsume, Queue: "own"},
	}, {
		{ID: wire.QueueDeclare, Queue: "sole", AutoDelete: true},
		consumeSole,
	}}
	for _, how := range []string{"dies", "dies as the leader", "is cut off", "dies before a suspension"} {
		t.Run(how, func(t *testing.T) {
			onSeveral(t, 3, func(t *testing.T, nodes []*node) {
				lead(nodes, map[string]int{"dies as the leader": 2}[how])
				begin := func(n *node) (channels []testChannel) {
					for _, methods := range clients {
						ch := n.channel()
						for _, m := range methods {
							m.NoWait = true
							ch.send(m)
						}
						channels = append(channels, ch)
					}
					return channels
				}
				for _, ch := range begin(nodes[2]) {
					ch.qos(0, false) // it waits for the earlier methods
				}
				nodes[2].isolate(testnet.Link{Silent: true})
				if how != "is cut off" {
					nodes[2].crash()
				}
				again := begin(nodes[1])
				if how == "dies before a suspension" {
					admin := admin.New(nodes[0].Connect())
					time.Sleep(time.Second)
					must(admin.SuspendCluster(t.Context(), "main"))
					time.Sleep(20 * time.Second)
					equal(t, "resuming", admin.ResumeCluster(t.Context(), "main"), nil)
				}
				for _, ch := range again {
					ch.qos(0, false)
				}
				time.Sleep(7 * time.Second) // the sweeper must spare what the clients use again
				ch := nodes[0].channel()
				ch.publish("events", "", "event")
				again[0].receive("event")
				ch.publish("", "temporary", "note")
				again[0].receive("note")
				ch.publish("", "sole", "job")
				again[1].receive("job")
			})
		})
	}
}

// Programs use exclusive queues as locks, so the refusal must not wait for a lease.
func TestOpenOwnerIsDefendedAtOnce(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		owner := nodes[0].channel()
		owner.call(declareOwn)
		owner.queue("sole")
		owner.call(consumeSole)
		for _, n := range nodes {
			ch, began := n.channel(), time.Now()
			ch.refused(declareOwn, wire.ResourceLocked, "exclusive access")
			ch.refused(consumeSole, wire.AccessRefused, "in exclusive use")
			if took := time.Since(began); took > time.Second {
				t.Errorf("%s refuses after %v of virtual time", n.Config.Name, took)
			}
		}
		owner.publish("", "sole", "job")
		owner.receive("job")
	})
}

// A slow link keeps the owner's gateway from removing the entries before the client is back.
func TestClientReturnsWhileItsConnectionCloses(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		lead(nodes, 0)
		ch := nodes[2].channel()
		ch.call(declareOwn)
		nodes[2].isolate(testnet.Link{Latency: 50 * time.Millisecond})
		for _, n := range []*node{nodes[2], nodes[0]} {
			ch.consume("own")
			equal(t, "closing the socket", ch.Close(), nil)
			ch = n.channel()
			ch.call(declareOwn)
		}
	})
}

// The test plays a gateway that stays in the group, and answers no question.
func TestOwnerThatNeverAnswers(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch, c := n.channel(), n.keeper()
		ch.queue("first")
		must(c.Group(t.Context(), "amqp-topology", "amqp-topology", client.Descriptor("mute")))
		n.putEntries(map[string]wire.Table{"d/mute": args("server", "s9", "answers", true), "q/mute-1": args("name", "own", "door", "mute", "connection", 1)})
		began := time.Now()
		ch.refused(declareOwn, wire.ResourceLocked, "exclusive access")
		equal(t, "the method has waited", time.Since(began) > 10*time.Second, true)
	})
}

// putEntries changes the topology as another gateway does.
func (n *node) putEntries(entries map[string]wire.Table) {
	c := n.keeper()
	m, tx := must(c.Map(n.T.Context(), "amqp-topology", "topology", client.MustExist())), c.Tx()
	for key, value := range entries {
		tx.Put(m, key, []byte(value))
	}
	must(tx.Put(m, "head", []byte(randomName(""))).Commit(n.T.Context()))
}

func TestRestoreKeepsDurableQueuesWithAutoDelete(t *testing.T) {
	t.Parallel()
	for _, release := range []string{"this", "0.4.0"} {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			testnet.Bubble(t, func(t *testing.T) {
				old := startShop(t, "")
				ch, dir := old.channel(), filepath.Join(t.TempDir(), "backup")
				for name := range strings.FieldsSeq("full empty transient own") {
					ch.call(method{ID: wire.ExchangeDeclare, Exchange: name, Type: "fanout", AutoDelete: true})
					ch.call(method{ID: wire.QueueDeclare, Queue: name, Durable: name != "transient", Exclusive: name == "own", AutoDelete: true})
					ch.bind(name, name, "")
					ch.consume(name)
				}
				ch.publish("full", "", "saved")
				ch.receive("saved")
				if release == "0.4.0" {
					old.putEntries(map[string]wire.Table{"d/" + old.gateway.virtualHost("/").host.Self(): args("server", "s1")})
				}
				must(backup.Create(t.Context(), old.Connect(), dir))
				old.Kill()

				fresh := startShop(t, "")
				must(must(backup.Read(dir)).Restore(t.Context(), fresh.Connect()))
				time.Sleep(time.Minute)
				ch = fresh.channel()
				fresh.gateway.virtualHost("/").host.View(func(now *topology.Topology) {
					for name, want := range map[string]bool{"full": true, "empty": release == "this", "transient": false, "own": false} {
						equal(t, "the queue "+name+" exists", now.Queue(name) != nil, want)
						equal(t, "the exchange "+name+" exists", now.Exchange(name) != nil, want)
					}
				})
				tag := ch.consume("full")
				equal(t, "the message", ch.next().body, "saved")
				ch.call(method{ID: wire.BasicCancel, Consumer: tag})
				equal(t, "the queue exists after a consumer has left on purpose", ch.exists("full"), false)
			})
		})
	}
}
