//go:build integration

package amqp

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/amqp/wire"
)

// burst publishes messages with one write.
func (ch testChannel) burst(exchange, key string, bodies ...string) {
	var frames []byte
	for _, body := range bodies {
		frames = append(frames, ch.frames(method{Exchange: exchange, Key: key}, wire.Properties{}, body)...)
	}
	ch.write(frames)
}

func (n *node) logEntries() uint64 {
	return must(n.Connect().Admin().Status(n.T.Context())).Clusters[0].Services[0].Applied
}

func TestFullQueuesCostTheirNeighbourFewEntries(t *testing.T) {
	t.Parallel()
	for _, confirms := range []bool{false, true} {
		t.Run(fmt.Sprint("confirms ", confirms), func(t *testing.T) {
			onOne(t, func(t *testing.T, n *node) {
				ch := n.channel()
				ch.queue("healthy")
				ch.bind("healthy", "amq.fanout", "")
				for name, limit := range map[string][]any{"a": {"x-max-length", 1}, "b": {"x-max-length", 3}, "c": {"x-max-length-bytes", 400}} {
					ch.queue(name, append(limit, "x-overflow", "reject-publish")...)
					ch.bind(name, "amq.fanout", "")
				}
				if confirms {
					ch.confirms()
				}
				n.setReadOnly(true) // so the outbox has all messages at once
				ch.burst("amq.fanout", "", numbers(0, 500)...)
				ch.listen(time.Second)
				n.setReadOnly(false)
				before := n.logEntries()
				if confirms {
					equal(t, "confirmations", ch.outcomes(1, 500), "+"+strings.Repeat("-", 499))
				}
				equal(t, "messages", ch.count("healthy"), 500)
				if used := n.logEntries() - before; used > 50 {
					t.Errorf("500 messages have taken %d entries", used)
				}
				ch.has("b", "0", "1", "2")
			})
		})
	}
}

func TestLimitOfBytesTakesASmallMessageBehindALargeOne(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch, large := n.channel().confirms(), strings.Repeat("x", 2000)
		ch.queue("narrow", "x-max-length-bytes", 3000, "x-overflow", "reject-publish")
		n.setReadOnly(true) // so the outbox has all messages at once
		ch.burst("", "narrow", large, large, large, "small", large)
		ch.listen(time.Second)
		n.setReadOnly(false)
		equal(t, "confirmations", ch.outcomes(1, 5), "+--+-")
	})
}

func TestSettlementMakesRoomBehindARefusedMessage(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel()
		ch.queue("narrow", "x-max-length", 1, "x-overflow", "reject-publish")
		ch.publish("", "narrow", "held")
		held := ch.get("narrow")
		n.setReadOnly(true) // so the outbox has all messages at once
		ch.publish("", "narrow", "refused", "refused too")
		ch.ack(held.Tag)
		ch.publish("", "narrow", "fits")
		ch.listen(time.Second)
		n.setReadOnly(false)
		ch.has("narrow", "fits")
	})
}

// The first burst meets a consumer that has never had a message. Each is longer than a watermark reaches.
func TestQueueDeliversBeforeItTrims(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch, consumer := n.channel(), n.channel()
		ch.queue("short", "x-max-length", 10)
		consumer.consume("short")
		for range 2 {
			consumer.listen(time.Second)
			ch.burst("", "short", numbers(0, 1500)...)
			equal(t, "messages", drain(consumer), 1500)
		}
	})
}

func TestOthersPassAMessageThatKeepsReturning(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		pairs  []any
		passes bool
	}{
		"quorum":                   {[]any{"x-queue-type", "quorum"}, true},
		"no limit":                 {[]any{"x-queue-type", "quorum", "x-delivery-limit", -1}, true},
		"a single active consumer": {[]any{"x-queue-type", "quorum", "x-single-active-consumer", true}, false},
		"classic":                  {nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			onOne(t, func(t *testing.T, n *node) {
				ch := n.channel()
				ch.queue("work", c.pairs...)
				ch.publish("", "work", "bad", "good")
				ch.qos(1, false)
				ch.consume("work")
				for range yieldFailures {
					first := ch.next()
					equal(t, "the first message", first.body, "bad")
					ch.reject(first.Tag, true)
				}
				next := ch.next()
				equal(t, "the next message has passed", next.body == "good", c.passes)
				if c.passes {
					ch.ack(next.Tag)
					ch.receive("bad*")
				}
			})
		})
	}
}

// While the consumer fails on one message, a short wait of the others would end.
func TestOthersPassSeveralSlowFailures(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch := n.channel()
		ch.queue("work", "x-queue-type", "quorum")
		ch.publish("", "work", "bad", "bad", "bad", "good")
		ch.qos(1, false)
		ch.consume("work")
		for range 3 * (yieldFailures + 10) {
			r := ch.next()
			if r.body == "good" {
				return
			}
			ch.listen(300 * time.Millisecond)
			ch.reject(r.Tag, true)
		}
		t.Error("the good message has not come")
	})
}

// A worker holds messages of two queues through each restart, as Celery holds tasks with an eta.
func TestTrialsHoldUpAnotherQueueOnlyBriefly(t *testing.T) {
	onOne(t, func(t *testing.T, n *node) {
		ch, admin := n.channel(), admin.New(n.Connect())
		ch.queue("dead")
		ch.queue("mail")
		for _, queue := range []string{"later", "tomorrow"} {
			ch.queue(queue, deadLettersTo("dead", "x-queue-type", "quorum", "x-delivery-limit", 0)...)
			ch.publish("", queue, numbers(0, 5)...)
		}
		for start := range 6 {
			worker := n.channel()
			worker.consume("later")
			worker.consume("tomorrow")
			mail := worker.channel()
			mail.consume("mail")
			ch.publish("", "mail", "hello")
			worker.listen(time.Second)
			if start >= 2 {
				equal(t, "suspects", must(admin.Durable(t.Context(), "amqp", "later")).Suspects, 5)
			}
			worker.listen(5 * time.Second) // the default client_timeout
			equal(t, fmt.Sprint("mail after start ", start), len(mail.replies[mail.number]), 1)
			mail.ack(mail.next().Tag)
			worker.listen(2 * time.Minute)
			equal(t, "suspects after the trials", must(admin.Durable(t.Context(), "amqp", "later")).Suspects, 0)
			worker.close()
		}
		ch.has("dead")
	})
}
