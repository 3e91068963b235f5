//go:build integration

package amqp

import (
	"strings"
	"testing"

	"github.com/perdure/perdure/internal/amqp/wire"
)

const narrowGrant = `{vhost: /, configure: '^c', write: '^.?w', read: '^.{0,2}r'}`

// addNarrow adds a user whose rights on a name stand in its first three letters, as in cwr or -w-.
func (g *guarded) addNarrow(grant string) {
	g.Apply(strings.Replace(g.definition, "  users:\n", "  users:\n    - {name: narrow, allow: ["+grant+"]}\n", 1), g.options...)
}

func TestPatternsJudgeEachName(t *testing.T) {
	onGuarded(t, func(t *testing.T, g *guarded) {
		g.addNarrow(narrowGrant)
		cook, ch := g.channel(g.as("cook")), g.channel(g.as("narrow"))
		for _, name := range []string{"---", "-w-", "--r"} {
			cook.queue(name)
			cook.exchange(name, "fanout")
			cook.bind(name, name, "")
		}
		cook.confirms().publish("---", "", "secret")
		equal(t, "the confirmation", cook.outcomes(1, 1), "+")
		letters, alternate := func(to string) wire.Table { return args("x-dead-letter-exchange", to) }, func(to string) wire.Table { return args("alternate-exchange", to) }
		for _, c := range []struct {
			lacks string
			method
		}{
			{"", method{ID: wire.QueueDeclare, Queue: "c--"}}, {"configure", method{ID: wire.QueueDeclare, Queue: "-wr"}}, {"configure", method{ID: wire.QueueDeclare}},
			{"", method{ID: wire.QueueDeclare, Queue: "c-r", Args: letters("-w-")}}, {"read", method{ID: wire.QueueDeclare, Queue: "cw-", Args: letters("-w-")}},
			{"write", method{ID: wire.QueueDeclare, Queue: "cwr", Args: letters("---")}}, {"write", method{ID: wire.QueueDeclare, Queue: "cwr", Args: letters("")}},
			{"", method{ID: wire.ExchangeDeclare, Exchange: "c-r", Type: "topic", Args: alternate("-w-")}},
			{"write", method{ID: wire.ExchangeDeclare, Exchange: "cwr", Type: "topic", Args: alternate("---")}},
			{"read", method{ID: wire.ExchangeDeclare, Exchange: "cw-", Type: "topic", Args: alternate("-w-")}},
			{"", method{ID: wire.QueueBind, Queue: "-w-", Exchange: "--r"}}, {"", method{ID: wire.QueueUnbind, Queue: "-w-", Exchange: "--r"}},
			{"read", method{ID: wire.QueueBind, Queue: "-w-", Exchange: "---"}}, {"write", method{ID: wire.QueueBind, Queue: "---", Exchange: "--r"}},
			{"write", method{ID: wire.QueueUnbind, Queue: "---", Exchange: "---"}},
			{"", method{ID: wire.ExchangeBind, Destination: "-w-", Exchange: "--r"}}, {"write", method{ID: wire.ExchangeBind, Destination: "---", Exchange: "--r"}},
			{"read", method{ID: wire.ExchangeUnbind, Destination: "-w-", Exchange: "---"}},
			{"", method{ID: wire.BasicGet, Queue: "--r"}}, {"read", method{ID: wire.BasicGet, Queue: "---"}},
			{"", method{ID: wire.QueuePurge, Queue: "--r"}}, {"read", method{ID: wire.QueuePurge, Queue: "---"}},
			{"read", method{ID: wire.BasicConsume, Queue: "---"}}, {"", method{ID: wire.BasicConsume, Queue: replyTo, NoAck: true}},
			{"", method{ID: wire.QueueDelete, Queue: "c--"}}, {"configure", method{ID: wire.QueueDelete, Queue: "---"}},
			{"", method{ID: wire.ExchangeDelete, Exchange: "c-r"}}, {"configure", method{ID: wire.ExchangeDelete, Exchange: "---"}},
			{"a part of vhost", method{ID: wire.BasicGet, Queue: "perdure:amqp/---"}}, {"subscribe", method{ID: wire.BasicGet, Queue: "perdure:orders/kitchen"}},
		} {
			if c.lacks == "" {
				ch.call(c.method)
			} else {
				ch.refused(c.method, wire.AccessRefused, c.lacks)
			}
		}
		g.audited("queue.declare", "narrow", "refused")
		g.addNarrow(narrowGrant + ", {may: [publish], endpoints: [amqp]}") // as an import gives it; that must not stand in for read
		ch.refused(method{ID: wire.QueueDeclare, Queue: "cw-", Args: letters("-w-")}, wire.AccessRefused, "read")
		g.addNarrow(narrowGrant)

		for _, exchange := range []string{"---", "", "perdure:amqp"} { // the second message of a run has its own check
			ch.write(append(ch.frames(method{Exchange: "-w-"}, wire.Properties{}, "own"), ch.frames(method{Exchange: exchange, Key: "---"}, wire.Properties{}, "foreign")...))
			ch.closedWith(wire.AccessRefused, "")
		}
		cook.has("-w-", "own", "own", "own")
		cook.has("---", "secret")
	})
}

func TestChangedPatternsReachOpenConnections(t *testing.T) {
	onGuarded(t, func(t *testing.T, g *guarded) {
		g.addNarrow(narrowGrant)
		publisher, worker, other := g.channel(g.as("narrow")).confirms(), g.channel(g.as("narrow")), g.channel(g.as("narrow"))
		for queue, ch := range map[string]testChannel{"cwr": worker, "cwr-stays": other} {
			ch.queue(queue)
			ch.exchange(queue, "fanout")
			ch.bind(queue, queue, "")
			ch.consume(queue)
		}
		publisher.publish("cwr", "", "first")
		equal(t, "the confirmation", publisher.outcomes(1, 1), "+")
		worker.ack(worker.receive("first").Tag)

		open := g.channel(g.as("narrow"))
		open.call(method{ID: wire.TxSelect})
		open.publish("cwr", "", "uncommitted")
		open.quiet()

		g.addNarrow(`{vhost: /, write: stays, read: stays}`)
		open.refused(method{ID: wire.TxCommit}, wire.AccessRefused, "write pattern")
		worker.testConn.closedWith(wire.ConnectionForced, "read pattern")
		other.quiet()
		publisher.publish("cwr-stays", "", "second")
		equal(t, "the confirmation", publisher.outcomes(2, 2), "+")
		other.receive("second")
		publisher.publish("cwr", "", "third")
		publisher.closedWith(wire.AccessRefused, "write pattern")

		g.addNarrow(`{vhost: second, read: '.*'}`)
		publisher.testConn.closedWith(wire.ConnectionForced, "permission")
	})
}
