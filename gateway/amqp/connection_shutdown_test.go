//go:build integration

package amqp

import (
	"testing"
	"time"

	"github.com/perdure/perdure/internal/amqp/wire"
)

// The messages cross the gateway's connection.close, as those of any busy publisher do.
func TestStoppingGatewayReadsUntilItsCloseIsAnswered(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		answers, silent := nodes[2].channel(), nodes[2].channel()
		answers.queue("first")
		answers.publish("", "first", "early")
		answers.queue("idle")
		answers.channel().consume("idle")
		silent.queue("second")
		stopped := make(chan struct{})
		go func() {
			defer close(stopped)
			equal(t, "stopping", nodes[2].Close(t.Context()), nil)
		}()
		equal(t, "the code", answers.on(0).expect(wire.ConnectionClose).Code, wire.ConnectionForced)
		answers.publish("", "first", "a", "b")
		answers.on(0).send(method{ID: wire.ConnectionCloseOK})
		silent.publish("", "second", "c")
		<-stopped
		ch := nodes[0].channel()
		ch.has("first", "early", "a", "b")
		ch.has("second", "c")
		equal(t, "errors of connections", nodes[2].gateway.counts.connectionErrors.Load(), 0)
	})
}

func TestStopKeepsDurableQueueWithAutoDelete(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		ch := nodes[2].channel()
		ch.call(method{ID: wire.QueueDeclare, Queue: "jobs", Durable: true, AutoDelete: true})
		ch.consume("jobs")
		ch.publish("", "jobs", "held")
		ch.receive("held")
		equal(t, "stopping", nodes[2].Close(t.Context()), nil)
		ch = nodes[0].channel()
		ch.listen(15 * time.Second)
		equal(t, "the message", ch.get("jobs").body, "held")
	})
}

func TestStoppingGatewayStoresTheLastPublishesOfAWorker(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		worker := carelessWorker(nodes[2], 1, 0)
		careful := worker.channel().confirms()
		job := worker.next()
		stopped := make(chan struct{})
		go func() {
			defer close(stopped)
			equal(t, "stopping", nodes[2].Close(t.Context()), nil)
		}()
		worker.on(0).expect(wire.ConnectionClose)
		ch := nodes[0].channel()
		equal(t, "jobs that have gone back before the close", ch.count("in"), 1)
		worker.publish("", "out", "result")
		worker.ack(job.Tag)
		careful.publish("", "out", "its client sends it again")
		worker.publish("", "out", "report")
		worker.send(method{ID: wire.TxSelect})
		worker.publish("", "out", "never committed")
		worker.on(0).send(method{ID: wire.ConnectionCloseOK})
		<-stopped
		ch.has("out", "result", "report")
		equal(t, "the job is a repeat", ch.get("in").Redelivered, true)
	})
}

func TestStopKeepsAbandonedQueues(t *testing.T) {
	onSeveral(t, 3, func(t *testing.T, nodes []*node) {
		ch := nodes[2].channel()
		for _, name := range []string{"durable", "temporary"} {
			ch.call(method{ID: wire.QueueDeclare, Queue: name, Durable: name == "durable", AutoDelete: true})
			ch.consume(name)
		}
		equal(t, "stopping", nodes[2].Close(t.Context()), nil)
		ch = nodes[0].channel()
		equal(t, "the durable queue exists", ch.exists("durable"), true)
		equal(t, "the other queue exists", ch.exists("temporary"), true)
	})
}
