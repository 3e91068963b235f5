//go:build amqp && linux

package differential

import (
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
		name:    "x-max-priority above 31 is refused",
		reason:  "A durable has at most 32 levels.",
		example: `1 queue.declare {"queue":"$q","arguments":{"x-max-priority":32}}`,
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
		name:   "a quorum queue has no default delivery limit",
		reason: "The door drops no message unless the queue asks for that.",
		example: declareQuorum + `1 basic.publish {"routing-key":"$q","body":"m1"}
			1 basic.consume {"queue":"$q"}` + strings.Repeat("\n"+`1 basic.nack {"held":1,"requeue":true}`, 21),
	},
	{
		name:   "a quorum queue has no priorities without x-max-priority",
		reason: "All queues are alike. RabbitMQ's quorum queues prefer the priorities above 4.",
		example: declareQuorum + `1 basic.publish {"routing-key":"$q","body":"m1"}
			1 basic.publish {"routing-key":"$q","body":"m2","priority":9}
			1 basic.get {"queue":"$q"}`,
		explains: func(o outcome) bool {
			urgent := func(a answer) bool { return a.number("priority") > 4 }
			return strings.HasSuffix(o.kind, "differs in body, beside a quorum queue") && slices.ContainsFunc(o.rabbit, urgent)
		},
	},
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
