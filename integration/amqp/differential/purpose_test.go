//go:build amqp && linux

package differential

import (
	"maps"
	"slices"
	"strings"
)

// A purpose is a case in which the door differs from RabbitMQ on purpose.
type purpose struct {
	name, reason string
	example      string // steps; the last one shows the difference
	// explains reports whether a difference is this case. It is nil if the generator never makes the case.
	explains func(outcome) bool
}

const declareQuorum = `1 queue.declare {"queue":"$q","durable":true,"arguments":{"x-queue-type":"quorum"}}
`

const declareRefusing = `1 queue.declare {"queue":"$q","arguments":{"x-max-length":1,"x-overflow":"reject-publish"}}
`

var purposes = []purpose{
	{
		name:   "the prefetch of py-amqp changes running consumers",
		reason: "Celery expects that from each broker that is not named RabbitMQ, and stalls otherwise.",
		example: `1 reconnect {"product":"py-amqp"}
			1 queue.declare {"queue":"$q"}
			1 basic.publish {"routing-key":"$q","body":"m1"}
			1 basic.publish {"routing-key":"$q","body":"m2"}
			1 basic.qos {"count":1}
			1 basic.consume {"queue":"$q"}
			1 basic.qos {"count":2}`,
	},
	{
		name:    "frames of 4,096 bytes are accepted",
		reason:  "Older clients for Node.js and Rust ask for them.",
		example: `1 reconnect {"frame-max":4096}`,
	},
	{
		name:    "every login works without security",
		reason:  "Such a realm has no users.",
		example: `1 reconnect {"password":"other"}`,
	},
	{
		name:    "reject-publish-dlx is refused",
		reason:  "A refused publish stores nothing, so it cannot become a dead letter.",
		example: `1 queue.declare {"queue":"$q","arguments":{"x-overflow":"reject-publish-dlx"}}`,
	},
	{
		name:    "streams are refused",
		reason:  "The door has no queue that keeps its acknowledged messages.",
		example: `1 queue.declare {"queue":"$q","durable":true,"arguments":{"x-queue-type":"stream"}}`,
	},
	{
		name:   "the priority of a consumer is refused",
		reason: "The dispatcher treats all consumers alike, and the door ignores nothing that changes delivery.",
		example: `1 queue.declare {"queue":"$q"}
			1 basic.consume {"queue":"$q","arguments":{"x-priority":1}}`,
	},
	{
		name:    "there are only four kinds of exchange",
		reason:  "The door has no plugins, and no exchanges that depend on a node.",
		example: `1 exchange.declare {"exchange":"$x","type":"x-local-random"}`,
	},
	{
		name:    "amq.rabbitmq.trace does not exist",
		reason:  "The door does not publish traces or logs.",
		example: `1 exchange.declare {"exchange":"amq.rabbitmq.trace","passive":true}`,
	},
	{
		name:    "the prefix perdure: names a native durable",
		reason:  "AMQP programs exchange messages with other programs through these names. A declaration only checks them.",
		example: `1 queue.declare {"queue":"perdure:$missing/durable"}`,
	},
	{
		name:   "a quorum queue without a dead letter exchange has no default delivery limit",
		reason: "The door drops no message unless the queue asks for that.",
		example: declareQuorum + `1 basic.publish {"routing-key":"$q","body":"m1"}
			1 basic.consume {"queue":"$q"}` + strings.Repeat("\n"+`1 basic.nack {"held":1,"requeue":true}`, 21),
	},
	{
		name:   "the priorities of a quorum queue are strict",
		reason: "A durable always serves its highest level. RabbitMQ delivers a normal message after two urgent ones.",
		example: declareQuorum + `1 basic.publish {"routing-key":"$q","body":"m1"}
			1 basic.publish {"routing-key":"$q","body":"m2","priority":9}
			1 basic.publish {"routing-key":"$q","body":"m3","priority":9}
			1 basic.publish {"routing-key":"$q","body":"m4","priority":9}` + strings.Repeat("\n"+`1 basic.get {"queue":"$q"}`, 3),
	},
	{
		name: "a closed connection does not count against the messages that it held together",
		reason: "One poison message must not take the rest of a prefetch with it. Only a message that was held alone counts for the limit. " +
			"The messages also keep their order, which they may not in RabbitMQ's quorum queues.",
		example: `1 queue.declare {"queue":"$q","durable":true,"arguments":{"x-queue-type":"quorum","x-delivery-limit":0}}
			1 basic.publish {"routing-key":"$q","body":"m1"}
			1 basic.publish {"routing-key":"$q","body":"m2"}
			1 basic.consume {"queue":"$q"}
			1 reconnect`,
		explains: func(o outcome) bool {
			return slices.ContainsFunc(o.session.closedOn, func(h held) bool { return h.queue.quorum() })
		},
	},
	{
		name:   "a full queue with priorities drops its oldest message",
		reason: "RabbitMQ drops the head, which is the most urgent one.",
		example: `1 queue.declare {"queue":"$q","arguments":{"x-max-length":1,"x-max-priority":1}}
			1 basic.publish {"routing-key":"$q","body":"m1"}
			1 basic.publish {"routing-key":"$q","body":"m2","priority":1}
			1 basic.get {"queue":"$q"}`,
	},
	{
		name:   "reject-publish counts the held messages too",
		reason: "Every replica must refuse the same publishes, and only the leader knows which messages are held.",
		example: declareRefusing + `1 basic.publish {"routing-key":"$q","body":"m1"}
			1 basic.get {"queue":"$q"}
			1 basic.publish {"routing-key":"$q","body":"m2"}`,
		explains: func(o outcome) bool {
			return o.last().method == "basic.publish" && slices.ContainsFunc(o.session.channels[:], func(c channel) bool {
				return slices.ContainsFunc(slices.Concat(c.held, c.uncommitted), func(h held) bool { return h.queue.refuses() })
			})
		},
	},
	{
		name:   "reject-publish is exact for a quorum queue too",
		reason: "All queues are alike. RabbitMQ's quorum queues take a message or more beyond their limit.",
		example: `1 queue.declare {"queue":"$q","durable":true,"arguments":{"x-queue-type":"quorum","x-max-length":1,"x-overflow":"reject-publish"}}
			1 basic.publish {"routing-key":"$q","body":"m1"}
			1 basic.publish {"routing-key":"$q","body":"m2"}`,
	},
	{
		name:   "a transaction that a queue refuses has no effect",
		reason: "Transactions are atomic. RabbitMQ keeps the messages that fit.",
		example: declareRefusing + `1 tx.select
			1 basic.publish {"routing-key":"$q","body":"m1"}
			1 basic.publish {"routing-key":"$q","body":"m2"}
			1 tx.commit`,
		explains: func(o outcome) bool {
			return o.last().method == "tx.commit" && o.session.hasQueue((*queue).refuses) && refused(o.door)
		},
	},
	{
		name:   "a limit meets several messages at once in front of a consumer",
		reason: "The store applies a whole batch. reject-publish counts all of it, and drop-head spares only the bytes that a consumer gets at once.",
		example: `1 queue.declare {"queue":"$q","arguments":{"x-max-length":1}}
			1 basic.consume {"queue":"$q"}
			2 tx.select
			2 basic.publish {"routing-key":"$q","body":"m1","repeat":700000}
			2 basic.publish {"routing-key":"$q","body":"m2","repeat":700000}
			2 basic.publish {"routing-key":"$q","body":"m3","repeat":700000}
			2 tx.commit`,
		explains: func(o outcome) bool {
			several := o.last().method == "tx.commit" || givesBack(o)
			return several && o.session.hasQueue(func(q *queue) bool { return (q.drops() || q.refuses()) && o.session.consumers(q) > 0 })
		},
	},
	{
		name:   "a transaction may publish to a queue that is deleted before the commit",
		reason: "The message then has no route. RabbitMQ closes the connection with 506, or the channel with 406 if a new queue has the name.",
		example: `1 queue.declare {"queue":"$q"}
			1 tx.select
			1 basic.publish {"routing-key":"$q","body":"m1"}
			2 queue.delete {"queue":"$q"}
			1 tx.commit`,
		explains: func(o outcome) bool {
			return strings.HasPrefix(o.kind, "tx.commit: RabbitMQ has connection.close 506") ||
				strings.HasPrefix(o.kind, "tx.commit: RabbitMQ has channel.close 406") && o.session.outlived[o.last().channel] && !refused(o.door) &&
					!o.session.hasQueue(func(q *queue) bool { return q.refuses() && overfull(q, o.door) })
		},
	},
	{
		name:   "a waiting consumer gets the messages of a transaction by priority",
		reason: "They arrive at once, as do the dead letters of one basic.nack. RabbitMQ delivers each before it sees the next one.",
		example: `1 queue.declare {"queue":"$q","arguments":{"x-max-priority":1}}
			1 basic.consume {"queue":"$q"}
			2 tx.select
			2 basic.publish {"routing-key":"$q","body":"m1"}
			2 basic.publish {"routing-key":"$q","body":"m2","priority":1}
			2 tx.commit`,
		explains: func(o outcome) bool {
			i := agreeing(o.rabbit, o.door)
			letters := strings.HasPrefix(o.kind, "basic.nack: basic.deliver differs in body") && isLetter(o.door[i]) && isLetter(o.rabbit[i])
			return (letters || strings.HasPrefix(o.kind, "tx.commit: basic.deliver differs in body")) && same(states(o.rabbit), states(o.door)) &&
				o.door[i].number("priority") > o.rabbit[i].number("priority") &&
				o.session.hasQueue(func(q *queue) bool { return q.argument("x-max-priority") != nil && o.session.consumers(q) > 0 })
		},
	},
	{
		name:   "an auto-delete queue applies its limit to the messages of its last channel",
		reason: "They go back before the queue goes, so the oldest become dead letters. RabbitMQ deletes all with the queue.",
		example: `1 queue.declare {"queue":"$q0","auto-delete":true,"arguments":{"x-max-length":1,"x-dead-letter-exchange":"","x-dead-letter-routing-key":"$q1"}}
			1 queue.declare {"queue":"$q1"}
			4 basic.consume {"queue":"$q0"}
			1 basic.publish {"routing-key":"$q0","body":"m1"}
			1 basic.publish {"routing-key":"$q0","body":"m2"}
			4 channel.close`,
		explains: func(o outcome) bool {
			i := agreeing(o.rabbit, o.door)
			return givesBack(o) && strings.Contains(o.kind, ": queue differs in messages") && o.door[i].number("messages") > o.rabbit[i].number("messages") &&
				slices.ContainsFunc(o.door, func(a answer) bool { return a.name == "no queue" && overflowsAndGoes(o, a.fields["queue"]) })
		},
	},
	{
		name:   "a global prefetch counts no message of basic.get",
		reason: "RabbitMQ counts those that the channel holds at basic.qos, and never frees their places.",
		example: `1 queue.declare {"queue":"$q"}
			1 basic.publish {"routing-key":"$q","body":"m1"}
			1 basic.get {"queue":"$q"}
			1 basic.qos {"count":1,"global":true}
			1 basic.nack {"held":1,"requeue":true}
			1 basic.consume {"queue":"$q"}`,
		explains: func(o outcome) bool {
			return len(o.door) > len(o.rabbit) && onlyDeliveriesDiffer(o, func(c channel) bool { return c.miscounts && c.limit > 0 })
		},
	},
	{
		name:   "an expired message leaves at once",
		reason: "RabbitMQ keeps and counts it until it is the first of its queue.",
		example: `1 queue.declare {"queue":"$q"}
			1 basic.publish {"routing-key":"$q","body":"m1"}
			1 basic.publish {"routing-key":"$q","body":"m2","expiration":"0"}`,
		explains: func(o outcome) bool {
			expired := o.session.expired - o.session.heldExpired() // the step has given them back
			for _, st := range stored(o) {
				if text(st.fields, "expiration") == "0" {
					expired++
				}
			}
			fewer := func(a, b answer) bool {
				lacks := a.number("messages") - b.number("messages")
				return lacks >= 0 && lacks <= expired && a.name == b.name && a.fields["consumers"] == b.fields["consumers"]
			}
			return strings.Contains(o.kind, ": queue differs in messages") && slices.EqualFunc(states(o.rabbit), states(o.door), fewer)
		},
	},
	{
		name:   "a dead letter has no x-delivery-count",
		reason: "Each queue counts its own deliveries. RabbitMQ passes the count of a quorum queue on.",
		example: `1 queue.declare {"queue":"$from","durable":true,"arguments":{"x-queue-type":"quorum","x-dead-letter-exchange":"","x-dead-letter-routing-key":"$q"}}
			` + declareQuorum + `1 basic.publish {"routing-key":"$from","body":"m1"}
			1 basic.get {"queue":"$from"}
			1 basic.reject {"held":1}
			1 basic.get {"queue":"$q"}`,
		explains: func(o outcome) bool {
			letter := func(a answer) bool { return a.fields["headers.x-last-death-queue"] != "" }
			return strings.Contains(o.kind, "differs in headers.x-delivery-count") && slices.ContainsFunc(o.rabbit, letter)
		},
	},
	{
		name:    "a quorum queue has if-unused, if-empty and a global prefetch",
		reason:  "All queues are alike. RabbitMQ closes the connection with 540, and ignores a global prefetch that comes after the consumer.",
		example: declareQuorum + `1 queue.delete {"queue":"$q","if-empty":true}`,
		explains: func(o outcome) bool {
			limited := func(c channel) bool {
				return c.limit > 0 && slices.ContainsFunc(slices.Collect(maps.Values(c.consumers)), func(k consumer) bool { return k.queue.quorum() })
			}
			return strings.Contains(o.kind, "RabbitMQ has connection.close 540") && o.session.hasQueue((*queue).quorum) && !unimplemented(o.last()) ||
				len(o.door) < len(o.rabbit) && onlyDeliveriesDiffer(o, limited)
		},
	},
}

func refused(answers []answer) bool {
	return slices.ContainsFunc(answers, func(a answer) bool { return a.name == "channel.close" && a.number("code") == 406 })
}

func states(answers []answer) []answer {
	return slices.DeleteFunc(slices.Clone(answers), func(a answer) bool { return !isState(a) })
}

// overflowsAndGoes reports whether a step has declared a queue with auto-delete, a length limit and a dead letter exchange.
func overflowsAndGoes(o outcome, queue string) bool {
	parts := []string{`"queue":"` + queue + `"`, `"auto-delete":true`, `"x-max-length"`, `"x-dead-letter-exchange"`}
	return slices.ContainsFunc(o.steps, func(st step) bool {
		return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(st.String(), part) })
	})
}

// overfull reports whether the states show a queue beyond its x-max-length.
func overfull(q *queue, answers []answer) bool {
	return slices.ContainsFunc(states(answers), func(a answer) bool {
		return a.fields["queue"] == q.name && a.number("messages") > number(inner(q.declaration, "arguments"), "x-max-length")
	})
}

// onlyDeliveriesDiffer reports whether the brokers have sent the same methods, apart from deliveries to the channels that pass a test.
func onlyDeliveriesDiffer(o outcome, test func(channel) bool) bool {
	rest := func(answers []answer) []answer {
		return slices.DeleteFunc(slices.Clone(answers), func(a answer) bool {
			return isState(a) || a.name == "basic.deliver" && test(o.session.channels[a.channel])
		})
	}
	return same(rest(o.rabbit), rest(o.door))
}

// stored returns the publishes that the last step stores: itself, or those of its transaction.
func stored(o outcome) (publishes []step) {
	last := o.last()
	if last.method == "basic.publish" {
		return []step{last}
	}
	for _, st := range slices.Backward(o.steps[:len(o.steps)-1]) {
		mine := st.channel == last.channel
		if last.method != "tx.commit" || mine && (st.method == "tx.commit" || st.method == "tx.rollback") {
			break
		}
		if mine && st.method == "basic.publish" {
			publishes = append(publishes, st)
		}
	}
	return publishes
}

// givesBack reports whether the last step may have returned held messages to their queues.
func givesBack(o outcome) bool {
	closes := func(a answer) bool { return strings.HasSuffix(a.name, ".close") }
	methods := []string{"basic.nack", "basic.reject", "basic.recover", "basic.recover-async", "channel.close", "reconnect"}
	return slices.Contains(methods, o.last().method) || slices.ContainsFunc(o.rabbit, closes)
}

// excuse returns the name of the case that explains a difference, or "".
func excuse(o outcome) string {
	for _, p := range purposes {
		if p.explains != nil && p.explains(o) {
			return p.name
		}
	}
	return ""
}
