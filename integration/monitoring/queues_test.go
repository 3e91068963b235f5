//go:build integration && prometheus

package monitoring

import (
	amqp091 "github.com/rabbitmq/amqp091-go"
)

// broker is a channel to the virtual host of a shop.
type broker struct {
	*shop
	ch *amqp091.Channel
}

func (b broker) declare(queue string, args amqp091.Table) {
	b.t.Helper()
	_, err := b.ch.QueueDeclare(queue, true, false, false, false, args)
	b.must(err)
}

func (b broker) send(exchange, key, expiration string) {
	b.t.Helper()
	b.must(b.ch.PublishWithContext(b.ctx, exchange, key, false, false, amqp091.Publishing{Expiration: expiration}))
}

func (b broker) consume(queue string) <-chan amqp091.Delivery {
	b.t.Helper()
	deliveries, err := b.ch.ConsumeWithContext(b.ctx, queue, "", false, false, false, false, nil)
	b.must(err)
	return deliveries
}

func diesInto(queue string) amqp091.Table {
	return amqp091.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue}
}

// troubleQueues first shows that healthy queues raise no alert. Then it brings about each alert by queue.
func (s *shop) troubleQueues(p *prometheus) {
	p.until(`count(perdure_amqp_queues) == 3`, nil)
	conn, err := amqp091.Dial(s.Nodes[0].AMQPURL())
	s.must(err)
	defer func() { _ = conn.Close() }() // the queues are no longer needed
	ch, err := conn.Channel()
	s.must(err)
	b := broker{s, ch}
	b.keepHealthyQueues(p)

	b.declare("mail", nil)
	p.until(`perdure_amqp_queue_ready_messages{queue="mail"} == 0`, nil)
	b.send("", "mail", "")
	p.fires("PerdureQueueWithoutConsumer", `vhost="/", queue="mail"`, nil)
	held := <-b.consume("mail")
	p.fires("PerdureQueueStuck", `queue="mail"`, nil)
	p.ends("PerdureQueueWithoutConsumer")
	s.must(held.Reject(false))
	p.fires("PerdureQueueDiscardsMessages", `queue="mail"`, nil)
	p.ends("PerdureQueueStuck")

	b.declare("full", amqp091.Table{"x-max-length": 1, "x-overflow": "reject-publish"})
	b.declare("source", diesInto("full"))
	p.fires("PerdureLettersWait", `queue="source", target="full"`, func() { b.send("", "source", "1") })
	b.declare("astray", diesInto("missing"))
	p.fires("PerdureLettersDropped", `queue="astray"`, func() { b.send("", "astray", "1") })
	b.send("amq.topic", "typo", "")
	p.fires("PerdureMessagesUnroutable", `exchange="amq.topic"`, nil)
	b.send("amq.topic", "typo", "")
	b.fillVirtualHost(p)
	if _, err := ch.QueuePurge("missing", false); err == nil {
		s.t.Error("the server has purged a missing queue")
	}
}

// fillVirtualHost gives the virtual host a limit that its backlog and the reserve pass, and lifts it again.
func (b broker) fillVirtualHost(p *prometheus) {
	b.declare("ballast", nil)
	b.must(b.ch.PublishWithContext(b.ctx, "", "ballast", false, false, amqp091.Publishing{Body: make([]byte, 128<<10)}))
	b.declare("ballast", nil) // the answer follows the publish
	b.Apply(linkedDefinition + "amqp: {vhosts: [{name: /, cluster: main, byte_limit: 64KiB}]}\n")
	p.fires("PerdureVirtualHostFull", `vhost="/"`, func() { b.send("", "ballast", "") })
	b.Apply(linkedDefinition + "amqp: {vhosts: [{name: /, cluster: main}]}\n")
	p.ends("PerdureVirtualHostFull")
	_, err := b.ch.QueueDelete("ballast", false, false, false)
	b.must(err)
}

// keepHealthyQueues runs a retry loop, two delay queues and a parking queue beyond all thresholds.
func (b broker) keepHealthyQueues(p *prometheus) {
	for queue, ttl := range map[string]int{"retry": 100, "tomorrow": 86_400_000} {
		args := diesInto("work")
		args["x-message-ttl"] = ttl
		b.declare(queue, args)
	}
	b.declare("later", diesInto("work"))
	b.declare("work", diesInto("retry"))
	b.declare("billing", diesInto("attic"))
	b.declare("attic", nil)
	work, billing := b.consume("work"), b.consume("billing")
	b.send("", "tomorrow", "")
	b.send("", "later", "86400000")
	p.until(`count(perdure_amqp_queue_oldest_seconds{queue=~"tomorrow|later|attic"} > 4) == 3 and on () rate(perdure_store_dead_letters_total[10s]) > 0`, func() {
		b.send("", "work", "")
		b.must((<-work).Reject(false))
		b.must((<-work).Ack(false))
		b.send("", "billing", "")
		b.must((<-billing).Reject(false))
	})
	// A stalled machine can raise a hastened alert for a moment. A wrong rule would stay on, because these queues keep their messages.
	p.until(`absent(ALERTS{vhost="/"} or ALERTS{store=~"amqp.*"}) and on () rate(perdure_store_dead_letters_total[5s]) > 0`, func() {
		b.send("", "billing", "")
		b.must((<-billing).Reject(false))
	})
}
