//go:build integration

package amqp

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/client/health"
	"github.com/perdure/perdure/client/importer"
	"github.com/perdure/perdure/internal/amqp/topology"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/message/portable"
	"github.com/perdure/perdure/store/statefile"
)

// These tests check package server/internal/control/vhosts against the entries and names of a real gateway. Package integration/virtual tries every call.

// keeper returns a client with the identity of the gateway. It may do to the virtual host / what everybody could under release 0.4.0.
func (n *node) keeper() *client.Client {
	who := n.gateway.server.Keeper(n.gateway.virtualHost("/").VirtualHost)
	c := must(n.gateway.connect(n.T.Context(), "keeper", func() net.Conn { return n.gateway.server.DialLean(who) }))
	n.T.Cleanup(func() { closeNow(c) })
	return c
}

func (n *node) durableNamed(queue string) (durable string) {
	equal(n.T, "reading the topology", n.gateway.virtualHost("/").host.Read(func(t *topology.Topology) error {
		durable = t.Queue(queue).DurableName()
		return nil
	}), nil)
	return durable
}

func (n *node) savedStores(stores ...string) []byte {
	var file bytes.Buffer
	out := func() (io.Writer, error) { return &file, nil }
	must(admin.New(n.Connect()).SaveCluster(n.T.Context(), "main", admin.SaveRequest{Stores: stores, Online: true, Out: out}))
	return file.Bytes()
}

// needsAttention checks that the realm has one problem for each text.
func (n *node) needsAttention(texts ...string) {
	n.T.Helper()
	got := must(health.Examine(n.T.Context(), n.Connect())).Attention
	equal(n.T, fmt.Sprintf("the number of %q", got), len(got), len(texts))
	for _, text := range texts {
		equal(n.T, fmt.Sprintf("%q has %q", got, text), strings.Contains(strings.Join(got, "\n"), text), true)
	}
}

func TestPlainNamesAtEveryServer(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		ctx, ch, long := t.Context(), nodes[0].channel(), strings.Repeat("ä", 127)
		names := []string{"a", "a#b-c", "a#", "_own", "%5Fown", long, long + "x"}
		for _, name := range names {
			ch.queue(name)
			ch.call(method{ID: wire.QueueDelete, Queue: name})
			ch.queue(name, "odd", wire.Value{Kind: 'D', Raw: "12345"})
			ch.publish("", name, name)
			ch.count(name)
			equal(t, "the durable of "+name, must(nodes[0].Connect().Admin().Durable(ctx, "amqp", name)).Name, nodes[0].durableNamed(name))
		}
		for _, n := range nodes {
			c, found := n.Connect(client.WithProxy(client.ProxyAlways)), ""
			for m, err := range c.Browse(ctx, "amqp", client.OfDurable("a")) {
				found += string(must(m, err).Body())
			}
			equal(t, "the messages", found, "a")
			s := must(c.Subscribe(ctx, "amqp", client.Durable("a")))
			equal(t, "the delivery", string(must(s.Receive(ctx)).Body()), "a")
			equal(t, "closing", s.Close(ctx), nil)
			equal(t, "a deletion is refused", errors.Is(c.Admin().DeleteDurable(ctx, "amqp", "a"), client.ErrInvalidArgument), true)
		}
		admin := admin.New(nodes[0].Connect())
		equal(t, "a durable of its own is new", must(admin.EnsureDurable(ctx, "amqp", "a", client.Shared(), client.Match(`{"exchange":"x"}`))), true)
		equal(t, "deleting that", admin.DeleteDurable(ctx, "amqp", "a"), nil)
		equal(t, "messages", ch.count("a"), 1)
		nodes[0].needsAttention()
	})
}

func TestCommandThatDeletesAQueueIsRecorded(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		n.channel().queue("work")
		equal(t, "deleting", DeleteQueue(t.Context(), n.Connect(), "/", n.durableNamed("work")), nil)
		eventually(t, "the audit log names the queue", func() bool { return n.Audited(`"queue.delete"`, `"amqp/work"`) })
	})
}

func (n *node) exportedText(durable string, format portable.Format) string {
	var text strings.Builder
	w := portable.NewWriter(&text, format)
	err := statefile.Export(bytes.NewReader(n.savedStores("amqp")), statefile.Selection{Durable: durable}, func(m *statefile.Message) error {
		return w.Write(&portable.Record{Store: m.Store, Durables: m.Durables, ID: m.ID, Stamp: time.Now(), Message: &m.Message})
	})
	equal(n.T, "exporting", errors.Join(err, w.Close()), nil)
	return text.String()
}

func (n *node) importText(text string, format portable.Format) error {
	ctx, c := n.T.Context(), n.Connect()
	in := must(importer.New("file", strings.NewReader(text), importer.Options{Format: format, Timeout: time.Minute}))
	_, err := in.Run(ctx, c, must(importer.Find(ctx, c, "", "amqp")))
	return errors.Join(err, in.Close())
}

func TestImportedLettersWaitAgain(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		for _, deleted := range [][]string{nil, {"work", "full", "kept"}} {
			ch, bodies := n.channel(), numbers(0, 5)
			declare := func() {
				ch.fanned("full", refusesAbove(2)...)
				ch.queue("work", expiresTo("amq.fanout")...)
				ch.keeping("kept", "amq.topic")
			}
			declare()
			ch.publish("", "work", bodies...)
			ch.publish("", "kept", bodies...)
			time.Sleep(3 * time.Second)
			text := n.exportedText("", portable.JSONLines)
			must(admin.New(n.Connect()).PurgeStore(t.Context(), "amqp", 0))
			for _, queue := range deleted {
				ch.call(method{ID: wire.QueueDelete, Queue: queue})
			}
			time.Sleep(20 * time.Second) // the gateway deletes the dead-letter buffers
			declare()
			equal(t, "importing", n.importText(text, portable.JSONLines), nil)
			ch.publish("", "work", "new")
			ch.queue("late")
			ch.bind("late", "amq.topic", "#")
			time.Sleep(70 * time.Second)
			ch.has("late", bodies...)
			ch.call(method{ID: wire.QueueDelete, Queue: "late"})
			ch.consume("full")
			for _, body := range append(bodies, "new") {
				ch.ack(ch.receive(body).Tag)
			}
			ch.quiet()
			ch.close()
		}
	})
}

func TestImportOfMessagesReachesOnlyTheirQueues(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel()
		for format, durable := range map[portable.Format]string{portable.JSONLines: "mail", portable.CSV: ""} {
			for _, queue := range []string{"billing", "mail"} {
				ch.queue(queue)
				ch.bind(queue, "amq.fanout", "")
			}
			ch.publish("amq.fanout", "", "order")
			ch.has("billing", "order")
			n.awaitDurables(2)
			time.Sleep(time.Second)
			synctest.Wait()
			text := n.exportedText(durable, format)
			ch.call(method{ID: wire.QueueDelete, Queue: "mail"})
			ch.queue("mail")
			equal(t, "importing", n.importText(text, format), nil)
			ch.has("mail", "order")
			ch.has("billing")
		}
		err := n.importText(`{"fields": {"q.0123456789-1": true, "q.0123456789-2": true}}`, portable.JSONLines)
		equal(t, fmt.Sprint("a line without durables: ", err), strings.Contains(fmt.Sprint(err), "routed to 2 queues"), true)
	})
}

func TestLoadKeepsQueuesWhole(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ctx, operator, ch := t.Context(), admin.New(n.Connect()), n.channel()
		load := func(file []byte) error {
			must(operator.SuspendCluster(ctx, "main"))
			open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(file)), nil }
			_, err := operator.LoadCluster(ctx, "main", admin.LoadRequest{Open: open, Replace: true})
			return errors.Join(err, operator.ResumeCluster(ctx, "main"))
		}
		ch.queue("work")
		ch.publish("", "work", "saved")
		ch.count("work")
		messages, entries, both := n.savedStores("amqp"), n.savedStores("amqp-topology"), n.savedStores("amqp", "amqp-topology")
		must(operator.PurgeDurable(ctx, "amqp", "work", 0))
		equal(t, "the messages of the same queues", load(messages), nil)
		ch = n.channel()
		equal(t, "messages", ch.count("work"), 1)
		ch.queue("later")
		for _, half := range [][]byte{messages, entries} {
			equal(t, "one half is refused", strings.Contains(fmt.Sprint(load(half)), "only a part of virtual host"), true)
		}
		equal(t, "both halves", load(both), nil)
		n.needsAttention()
		must(admin.New(n.keeper()).PurgeDurable(ctx, "amqp-topology", "topology", 0))
		n.needsAttention("has 1 message, but its queue was lost")
		equal(t, "the topology after its loss", load(entries), nil)
		n.needsAttention()
		n.channel().has("work", "saved")
	})
}

func TestWaitingLettersNeedAttention(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel()
		ch.queue("parked", "x-max-length", 1, "x-overflow", "reject-publish")
		ch.queue("work", "x-message-ttl", 100, "x-dead-letter-exchange", "", "x-dead-letter-routing-key", "parked")
		ch.publish("", "work", "a", "b", "c")
		time.Sleep(10 * time.Second)
		n.needsAttention()
		time.Sleep(25 * time.Second)
		n.needsAttention("has 2 dead letters")
		ch.consume("parked")
		for range 3 {
			ch.ack(ch.next().Tag)
		}
		n.needsAttention()
	})
}
