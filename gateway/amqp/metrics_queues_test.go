//go:build integration

package amqp

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/perdure/perdure/internal/amqp/wire"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/server/metrics"
)

func seriesOfQueue(metric, queue string) string {
	return fmt.Sprintf(`queue_%s{queue=%q,vhost="/"}`, metric, queue)
}

// queueInto declares a queue whose dead letters go to another one.
func (ch testChannel) queueInto(name, target string, pairs ...any) {
	ch.t.Helper()
	ch.queue(name, append(pairs, "x-dead-letter-exchange", "", "x-dead-letter-routing-key", target)...)
}

func TestPurposesOfQueues(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		const hour = 3_600_000
		ch := n.channel()
		for _, name := range []string{"plain", "attic", "cellar", "unrouted", "served", "Orders_error", "x.dead-letter.queue", "error.reports"} {
			ch.queue(name)
		}
		ch.queueInto("work", "wait")
		ch.queueInto("wait", "work", "x-message-ttl", hour)
		ch.queueInto("later", "plain")
		ch.publishWith(method{Key: "later"}, wire.Properties{Present: wire.HasExpiration, Expiration: fmt.Sprint(hour)}, "")
		ch.queueInto("purged", "plain", "x-message-ttl", hour)
		ch.queueInto("hasty", "attic", "x-message-ttl", hour)
		ch.queueInto("unused", "served")
		for _, name := range []string{"purged", "hasty", "served"} {
			ch.publish("", name, "1", "2")
		}
		ch.call(method{ID: wire.QueuePurge, Queue: "purged"})
		ch.ack(ch.get("hasty").Tag)
		ch.ack(ch.get("served").Tag)
		ch.queue("keyless", "x-dead-letter-exchange", "amq.direct")
		ch.call(method{ID: wire.ExchangeBind, Exchange: "amq.direct", Destination: "amq.topic", Key: "a"})
		ch.call(method{ID: wire.ExchangeBind, Exchange: "amq.topic", Destination: "amq.direct", Key: "a"})
		ch.bind("cellar", "amq.topic", "a")
		ch.exchange("shop", "topic", "alternate-exchange", "amq.fanout")
		ch.bind("unrouted", "amq.fanout", "")

		series := scraped(t, n)
		for p, queues := range map[queuePurpose]string{purposeDelay: "wait later purged", purposeParking: "attic cellar unrouted Orders_error x.dead-letter.queue"} {
			for queue := range strings.FieldsSeq(queues) {
				name := fmt.Sprintf(`queue_purpose_info{purpose=%q,queue=%q,vhost="/"}`, p, queue)
				equal(t, name, series[name], 1)
				delete(series, name)
			}
		}
		for name := range series {
			if strings.HasPrefix(name, "queue_purpose_info") {
				t.Errorf("a work queue has %s", name)
			}
		}
	})
}

func TestMetricsByQueueAndExchange(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel()
		ch.queue("short", "x-max-length", 2)
		ch.queue("full", "x-max-length", 1, "x-overflow", "reject-publish")
		ch.queueInto("source", "full", "x-message-ttl", 100)
		ch.queueInto("astray", "missing", "x-message-ttl", 100)
		for _, key := range []string{"short", "source", "astray", "typo", "amq.gen-gone"} {
			ch.publish("", key, "1", "2", "3")
		}
		ch.publish("amq.topic", "typo", "1")
		time.Sleep(time.Second)
		ch.ack(ch.get("short").Tag)
		time.Sleep(20 * time.Second)
		synctest.Wait()
		series := scraped(t, n)
		hasSeries(t, series, map[string]float64{
			seriesOfQueue("acknowledged_messages_total", "short"): 1, seriesOfQueue("discarded_messages_total", "short"): 1,
			seriesOfQueue("dead_letters_total", "source"): 3, seriesOfQueue("oldest_seconds", "source"): 0,
			seriesOfQueue("dropped_letters_total", "source"): 0, seriesOfQueue("dropped_letters_total", "astray"): 3,
			`waiting_letters{queue="source",target="full",vhost="/"}`: 2, `store_info{store="amqp",vhost="/"}`: 1,
			`exchange_unroutable_messages_total{exchange="amq.default",vhost="/"}`: 3, `exchange_unroutable_messages_total{exchange="amq.topic",vhost="/"}`: 1,
		})
		for _, name := range []string{seriesOfQueue("oldest_seconds", "short"), `oldest_letter_seconds{queue="source",target="full",vhost="/"}`} {
			equal(t, name+" has grown", series[name] > 10, true)
		}
	})
}

func TestNewLeaderContinuesTheSeriesOfAQueue(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		ch := nodes[0].channel()
		ch.queue("orders")
		ch.publish("", "orders", "1", "2", "3")
		ch.ack(ch.get("orders").Tag)
		ch.close()
		ready := seriesOfQueue("ready_messages", "orders")
		leader := slices.IndexFunc(nodes, func(n *node) bool { return scraped(t, n)[ready] > 0 })
		nodes[leader].Kill()
		time.Sleep(20 * time.Second)
		series := scraped(t, slices.Delete(nodes, leader, leader+1)...)
		hasSeries(t, series, map[string]float64{ready: 2, seriesOfQueue("acknowledged_messages_total", "orders"): 1})
	})
}

func TestQueuesWithMessagesGetTheirSeriesFirst(t *testing.T) {
	testtier.Long(t)
	onOne(t, func(t *testing.T, n *node) {
		const queues = metrics.MaxQueues + 5
		c := n.connect()
		channels := make([]testChannel, 500)
		for i := range channels {
			channels[i] = c.channel()
		}
		for i := range queues - 1 {
			channels[i%len(channels)].send(method{ID: wire.QueueDeclare, Queue: fmt.Sprint("q", i), NoWait: true})
		}
		for _, ch := range channels {
			ch.qos(1, false) // it waits for the declarations
		}
		channels[0].queue("newest")
		channels[0].publish("", "newest", "1")
		time.Sleep(time.Second)
		series := scraped(t, n)
		hasSeries(t, series, map[string]float64{seriesOfQueue("ready_messages", "newest"): 1, `unlisted_queues{vhost="/"}`: 5})
		counts := map[string]int{}
		for name := range series {
			metric, _, _ := strings.Cut(name, "{")
			counts[metric]++
		}
		equal(t, "depths", counts["queue_ready_messages"], metrics.MaxQueues)
		equal(t, "ages", counts["queue_oldest_seconds"], metrics.MaxQueues)
	})
}
