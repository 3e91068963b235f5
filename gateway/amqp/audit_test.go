//go:build integration

package amqp

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/gateway/apitest"
	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/testnet"
	"github.com/perdure/perdure/server"
	"github.com/perdure/perdure/server/inproc"
)

// onLogged is onGuarded for a server whose log the test reads.
func onLogged(t *testing.T, test func(t *testing.T, g *guarded, log func() string)) {
	t.Helper()
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		file := must(os.Create(filepath.Join(t.TempDir(), "log")))
		t.Cleanup(func() { _ = file.Close() }) // the test has read it
		n := &node{Node: apitest.InMemory(t, 1)[0]}
		n.Config.ListenAMQP, n.Log = n.Reserve(), file
		n.Open(server.Network{AMQP: func(host *inproc.Host) inproc.ConnGateway {
			n.gateway = Open(host).(*gateway)
			return n.gateway
		}})
		n.AwaitReady()
		test(t, secure(n), func() string { return string(must(os.ReadFile(file.Name()))) })
	})
}

// linesWith counts the lines that have all parts.
func linesWith(text string, parts ...string) (n int) {
	for line := range strings.Lines(text) {
		has := true
		for _, part := range parts {
			has = has && strings.Contains(line, part)
		}
		if has {
			n++
		}
	}
	return n
}

func (g *guarded) eventTexts() string {
	var texts strings.Builder
	for _, e := range must(admin.New(g.Connect(g.options...)).Events(g.T.Context(), admin.EventsRequest{})).Events {
		fmt.Fprintln(&texts, e.Kind, e.Text)
	}
	return texts.String()
}

func (g *guarded) mainAuditFile() string {
	return string(must(os.ReadFile(filepath.Join(g.Config.Data, "audit.log"))))
}

func TestRefusalsAreLoggedAtABoundedRate(t *testing.T) {
	onLogged(t, func(t *testing.T, g *guarded, log func() string) {
		ch := g.channel(g.as("cook"))
		ch.call(method{ID: wire.QueueDeclare, Queue: "invoices"})
		other := method{ID: wire.QueueDeclare, Queue: "invoices", Args: args("x-message-ttl", 5000)}
		for range 30 {
			ch.refused(other, wire.PreconditionFailed, "x-message-ttl")
		}
		equal(t, "lines of a repeated refusal", linesWith(log(), "user=cook", "client="+ch.LocalAddr().String(), "queue.declare", "x-message-ttl"), 1)
		time.Sleep(refusalPeriod)
		ch.refused(other, wire.PreconditionFailed, "x-message-ttl")
		equal(t, "lines with their count", linesWith(log(), "left_out=29"), 1)
		for i := range 30 {
			ch.refused(method{ID: wire.BasicGet, Queue: fmt.Sprint("q", i)}, wire.NotFound, "no queue")
		}
		equal(t, "lines of different refusals", linesWith(log(), "NOT_FOUND"), refusalTexts-1)

		quiet := g.channel(g.as("everywhere")).confirms()
		quiet.queue("full", "x-max-length", 1, "x-overflow", "reject-publish")
		quiet.publish("", "full", "1", "2", "3")
		quiet.publish("amq.topic", "typo", "4", "5")
		quiet.outcomes(1, 5)
		quiet.refused(method{ID: wire.ChannelFlow}, wire.NotImplemented, "active")
		for _, text := range []string{"reject-publish is full", "routing_key=typo", "NOT_IMPLEMENTED"} {
			equal(t, "another user's lines with "+text, linesWith(log(), "user=everywhere", text), 1)
		}
		g.dial().refusedLogin(plainLogin(cookPassword, "cook"), wire.AccessRefused, "refused")
		equal(t, "lines of a refused login", linesWith(log(), "refused a login"), 1)
		equal(t, "lines with the password", linesWith(log(), cookPassword), 0)
	})
}

func TestTemporaryQueuesAreRoutine(t *testing.T) {
	onLogged(t, func(t *testing.T, g *guarded, log func() string) {
		ch := g.channel(g.as("cook"))
		ch.call(method{ID: wire.ExchangeDeclare, Exchange: "brief-exchange", Type: "fanout", AutoDelete: true})
		for _, m := range []method{
			{Queue: "brief-exclusive", Exclusive: true}, {Queue: "brief-auto", AutoDelete: true}, {Queue: "brief-deleted", Exclusive: true},
			{Queue: "brief-expiring", Args: args("x-expires", 5000)},
		} {
			m.ID = wire.QueueDeclare
			ch.call(m)
			ch.bind(m.Queue, "amq.fanout", "")
		}
		ch.consume("brief-auto")
		ch.publish("", "brief-deleted", "1")
		ch.call(method{ID: wire.QueuePurge, Queue: "brief-deleted"})
		ch.call(method{ID: wire.QueueDelete, Queue: "brief-deleted"})
		ch.call(method{ID: wire.QueueDelete, Queue: "brief-missing"})
		ch.call(method{ID: wire.ExchangeDelete, Exchange: "brief-exchange"})
		ch.close()
		for _, queue := range []string{"brief-exclusive", "brief-auto", "brief-deleted"} {
			g.audited(`"user":"cook"`, "queue.delete", queue)
		}
		g.audited("keeper", "DeleteDurable", "brief-expiring")
		equal(t, "the missing queue has a record", g.Audited("brief-missing"), false)
		for _, text := range []string{g.mainAuditFile(), g.eventTexts(), log()} {
			if strings.Contains(text, "brief-") {
				t.Errorf("temporary queues appear in:\n%s", text)
			}
		}
	})
}

func TestDeletionsNameTheirUser(t *testing.T) {
	onGuarded(t, func(t *testing.T, g *guarded) {
		ch := g.channel(g.as("cook"))
		ch.queue("orders")
		ch.exchange("shop", "topic")
		ch.call(method{ID: wire.QueueDeclare, Queue: "weekly", Durable: true, Args: args("x-expires", 604_800_000)})
		ch.publish("", "orders", "1", "2")
		ch.publish("", "weekly", "1")
		ch.call(method{ID: wire.QueuePurge, Queue: "orders"})
		ch.call(method{ID: wire.QueueDelete, Queue: "orders"})
		ch.call(method{ID: wire.QueueDelete, Queue: "weekly"})
		ch.call(method{ID: wire.ExchangeDelete, Exchange: "shop"})
		for action, want := range map[string]int{"queue.purge": 1, "queue.delete": 2, "exchange.delete": 1} {
			equal(t, "records of "+action, linesWith(g.mainAuditFile(), `"user":"cook"`, action), want)
		}
		events := g.eventTexts()
		for _, text := range []string{`purged 2 messages from queue "orders"`, `"orders" of virtual host / is deleted`, "is deleted with 1 message"} {
			equal(t, "events with "+text, linesWith(events, text, "user cook"), 1)
		}
	})
}
