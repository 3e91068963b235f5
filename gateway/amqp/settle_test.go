//go:build integration

package amqp

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/testnet"
)

// together sends methods in one write.
func (ch testChannel) together(ms ...method) {
	var all []byte
	for _, m := range ms {
		all = wire.AppendMethod(all, ch.number, &m)
	}
	ch.write(all)
}

func TestRequeueFollowsPurge(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel().confirms()
		ch.queue("work")
		ch.publish("", "work", "keep", "junk")
		ch.outcomes(1, 2)
		tag := ch.get("work").Tag
		ch.together(method{ID: wire.QueuePurge, Queue: "work", NoWait: true}, method{ID: wire.BasicReject, Tag: tag, Requeue: true})
		ch.has("work", "keep*")
	})
}

func TestRejectFollowsBind(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel().confirms()
		ch.queue("work", "x-dead-letter-exchange", "amq.fanout")
		ch.publish("", "work", "keep")
		ch.outcomes(1, 1)
		tag := ch.get("work").Tag
		ch.together(method{ID: wire.QueueDeclare, Queue: "dead", NoWait: true}, method{ID: wire.QueueBind, Queue: "dead", Exchange: "amq.fanout", NoWait: true},
			method{ID: wire.BasicReject, Tag: tag})
		time.Sleep(5 * time.Second)
		ch.has("dead", "keep")
	})
}

func TestTransactionOfSubscriber(t *testing.T) {
	onGuarded(t, func(t *testing.T, g *guarded) {
		cook := g.channel(g.as("cook")).confirms()
		cook.queue("work")
		cook.publish("", "work", "a")
		cook.outcomes(1, 1)
		ch := g.channel(g.as("subscribe"))
		ch.call(method{ID: wire.TxSelect})
		ch.ack(ch.get("work").Tag)
		ch.call(method{ID: wire.TxCommit})
	})
}

func TestTransactionReturnsMessageOfDeletedQueue(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch, other := n.channel(), n.channel()
		ch.queue("work")
		ch.call(method{ID: wire.TxSelect})
		ch.publishWith(method{Key: "work", Mandatory: true}, wire.Properties{}, "a")
		ch.count("work")
		other.call(method{ID: wire.QueueDelete, Queue: "work"})
		ch.call(method{ID: wire.TxCommit})
		equal(t, "returns", len(ch.replies[1]), 1)
	})
}

func TestTransactionBeyondByteLimit(t *testing.T) {
	onOneWith(t, ", byte_limit: 64KiB", func(t *testing.T, n *node) {
		ch := n.channel()
		ch.queue("work")
		ch.call(method{ID: wire.TxSelect})
		ch.publish("", "work", slices.Repeat([]string{strings.Repeat("x", 10<<10)}, 10)...)
		ch.refused(method{ID: wire.TxCommit}, wire.PreconditionFailed, "byte_limit")
	})
}

func TestTransactionFollowsTheMemoryLimit(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		n.gateway.mostCommitted = 1 << 20
		ch := n.channel()
		ch.queue("work")
		ch.call(method{ID: wire.TxSelect})
		ch.publish("", "work", slices.Repeat([]string{strings.Repeat("x", 100<<10)}, 11)...)
		ch.refused(method{ID: wire.TxCommit}, wire.PreconditionFailed, "more than 1 MiB")
	})
}

func TestTransactionCountsItsQueues(t *testing.T) {
	testnet.Bubble(t, func(t *testing.T) {
		ch := startShop(t, "").channel()
		for _, q := range numbers(0, 100) {
			ch.queue(q)
			ch.bind(q, "amq.fanout", "")
		}
		ch.call(method{ID: wire.TxSelect})
		go ch.publish("amq.fanout", "", make([]string, maxUnfinished/100/128)...)
		ch.testConn.closedWith(wire.ResourceError, "commit more often")
	})
}

// The store is full, so the channel's publishes wait. Only the messages that it holds can make room.
func TestEndingChannelGivesBackAtFullStore(t *testing.T) {
	ends := map[string]func(testChannel){
		"channel.close":    func(ch testChannel) { ch.send(method{ID: wire.ChannelClose}) },
		"connection.close": func(ch testChannel) { ch.on(0).send(method{ID: wire.ConnectionClose, Code: wire.Success}) },
	}
	for name, end := range ends {
		t.Run(name, func(t *testing.T) {
			onOneWith(t, ", byte_limit: 64KiB", func(t *testing.T, n *node) {
				ch, other := n.channel(), n.channel()
				ch.queue("work")
				ch.consume("work")
				ch.publish("", "work", slices.Repeat([]string{strings.Repeat("x", 10<<10)}, 8)...)
				ch.on(0).expect(wire.ConnectionBlocked)
				end(ch)
				other.consume("work")
				equal(t, "redelivered", other.next().Redelivered, true)
				_ = ch.Close() // it cannot fail
				eventually(t, "the gateway forgets the connection", func() bool { return len(n.gateway.connections()) == 1 })
			})
		})
	}
}

func TestTimeoutWhileWorkerWaitsForSocket(t *testing.T) {
	for _, how := range []string{"get", "cancel"} {
		t.Run(how, func(t *testing.T) {
			onOne(t, func(t *testing.T, n *node) {
				ch, deaf := n.channel().confirms(), n.channel()
				ch.queue("work", "x-consumer-timeout", 2000)
				ch.publish("", "work", strings.Repeat("x", 4<<20))
				ch.outcomes(1, 1)
				if how == "get" {
					deaf.send(method{ID: wire.BasicGet, Queue: "work"})
				} else {
					deaf.send(method{ID: wire.BasicConsume, Queue: "work", Consumer: "k"})
					time.Sleep(time.Second)
					deaf.send(method{ID: wire.BasicCancel, Consumer: "k"})
				}
				time.Sleep(time.Minute)
				equal(t, "messages that wait again", ch.count("work"), 1)
			})
		})
	}
}

func TestNextConsumerBeginsAtFullStore(t *testing.T) {
	for _, how := range []string{"single active", "cancel first", "timeout behind method"} {
		t.Run(how, func(t *testing.T) {
			onOneWith(t, ", byte_limit: 64KiB", func(t *testing.T, n *node) {
				ch, other := n.channel(), n.channel()
				switch how {
				case "single active":
					ch.queue("work", "x-single-active-consumer", true)
				case "cancel first":
					ch.queue("work")
				default:
					ch.queue("work", "x-consumer-timeout", 10000)
				}
				tag := ch.consume("work")
				ch.publish("", "work", slices.Repeat([]string{strings.Repeat("x", 10<<10)}, 8)...)
				ch.on(0).expect(wire.ConnectionBlocked)
				other.consume("work")
				switch how {
				case "single active":
					ch.send(method{ID: wire.ChannelClose})
				case "cancel first":
					ch.send(method{ID: wire.BasicCancel, Consumer: tag, NoWait: true})
					ch.send(method{ID: wire.ChannelClose})
				default:
					ch.send(method{ID: wire.QueueDeclare, Queue: "work", Passive: true})
				}
				other.next()
			})
		})
	}
}
