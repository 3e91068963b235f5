//go:build integration

package amqp

import (
	"fmt"
	"slices"
	"testing"

	"github.com/perdure/perdure/internal/amqp/wire"
)

// Each gateway sends 10 messages that differ in all but the hashed part. A queue that is declared again keeps its keys.
func TestHashExchangeKeepsAKeyTogether(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		ch, queues := nodes[0].channel(), []string{"a", "b", "c"}
		for part, pairs := range map[string][]any{"key": nil, "header": {"hash-header", "user"}, "id": {"hash-property", "message_id"}} {
			ch.exchange(part, "x-consistent-hash", pairs...)
			spread := func() (counts []int) {
				for _, queue := range queues {
					ch.call(method{ID: wire.QueueDelete, Queue: queue})
					ch.queue(queue)
					ch.bind(queue, part, "1")
				}
				for _, n := range nodes {
					out := n.channel().confirms()
					for _, other := range numbers(0, 10) {
						of := map[string]string{"key": other, "header": other, "id": other}
						of[part] = "same"
						p := wire.Properties{Present: wire.HasHeaders | wire.HasMessageID, Headers: args("user", of["header"]), MessageID: of["id"]}
						out.publishWith(method{Exchange: part, Key: of["key"]}, p, other)
					}
					out.outcomes(1, 10)
				}
				return []int{ch.count("a"), ch.count("b"), ch.count("c")}
			}
			first := spread()
			equal(t, part, fmt.Sprint(slices.Sorted(slices.Values(first))), "[0 0 30]")
			equal(t, part+", with new queues", fmt.Sprint(spread()), fmt.Sprint(first))
		}
	})
}

func TestHashExchangeRefusesBadInput(t *testing.T) {
	onOne(t, func(_ *testing.T, n *node) {
		ch := n.channel()
		for _, bad := range []wire.Table{args("hash-header", 1), args("hash-property", "type"), args("hash-header", "a", "hash-property", "timestamp")} {
			ch.refused(method{ID: wire.ExchangeDeclare, Exchange: "x", Type: "x-consistent-hash", Args: bad}, wire.PreconditionFailed, "invalid arg 'hash-")
		}
		ch.exchange("x", "x-delayed-message", "x-delayed-type", "x-consistent-hash")
		ch.queue("a")
		for _, key := range []string{"", "0", "-1", "orders", "2147483648"} {
			ch.refused(method{ID: wire.QueueBind, Queue: "a", Exchange: "x", Key: key}, wire.PreconditionFailed, "is not a weight")
		}
	})
}
