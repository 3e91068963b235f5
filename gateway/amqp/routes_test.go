//go:build integration

package amqp

import (
	"fmt"
	"strings"
	"testing"

	"github.com/perdure/perdure/internal/amqp/wire"
)

func TestCostlyRoute(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel()
		ch.queue("all")
		ch.bind("all", "amq.topic", "#")
		pattern := func(i int) string { return strings.Repeat("a.", i) + strings.Repeat("#.*.", 50) + "z" }
		var keys []string
		for i := range 60 {
			ch.bind("all", "amq.topic", pattern(i%10))
			keys = append(keys, fmt.Sprint(strings.Repeat("a.", 124), i))
		}
		var costly wire.Properties
		costly.SetHeaders(args("CC", keys))
		ch.publish("amq.topic", keys[0], "one key")
		ch.publishWith(method{Exchange: "amq.topic"}, costly, "refused")
		ch.closedWith(wire.PreconditionFailed, "the route of the message takes more than")
		ch.has("all", "one key")

		// A dead letter with such a route is not lost, and holds up no other one.
		ch.queue("work", "x-dead-letter-exchange", "amq.topic", "x-message-ttl", 200)
		ch.publish("", "work", "before")
		ch.publishWith(method{Key: "work"}, costly, "costly")
		ch.publish("", "work", "after")
		eventually(t, "two letters have moved", func() bool { return ch.count("all") >= 2 })
		ch.has("all", "before", "after")
		for i := range 10 {
			ch.call(method{ID: wire.QueueUnbind, Queue: "all", Exchange: "amq.topic", Key: pattern(i)})
		}
		ch.consume("all")
		ch.receive("costly")
	})
}
