//go:build integration

package amqp

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/internal/testnet"
)

func TestPublisherDiesBeforeFullStore(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		n := startShop(t, ", byte_limit: 1MiB, max_message_size: 512KiB")
		other, ch := n.channel(), n.channel()
		ch.queue("work")
		ch.queue("full")
		ch.publish("", "work", "held")
		ch.get("work")
		ch.publish("", "full", slices.Repeat([]string{strings.Repeat("x", 100<<10)}, 30)...)
		time.Sleep(time.Second)
		_ = ch.Close()
		time.Sleep(2 * orphanTime)
		other.has("work", "held*")
		equal(t, "connections", len(n.gateway.connections()), 1)
	})
}

// The names of the queues take more memory than the channel routes at once.
func TestBurstIntoWideFanout(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		const queues = 100
		ch, bodies := n.channel().confirms(), make([]string, 3*maxAhead/128/queues)
		for i := range queues {
			ch.queue(fmt.Sprint("q", i))
			ch.bind(fmt.Sprint("q", i), "amq.fanout", "")
		}
		for i := range bodies {
			bodies[i] = fmt.Sprint(i)
		}
		ch.publish("amq.fanout", "", bodies...)
		equal(t, "outcomes", ch.outcomes(1, uint64(len(bodies))), strings.Repeat("+", len(bodies)))
		equal(t, "messages", ch.count("q0"), len(bodies))
		ch.consume("q99")
		ch.receive(bodies...)
	})
}
