//go:build amqp && linux

package differential

import (
	"strings"
	"testing"
)

// examples are sequences that the seeds reach rarely or never. Both brokers must give the same answers.
var examples = map[string]string{
	"a quorum queue prefers the priorities above 4": declareQuorum + `1 basic.publish {"routing-key":"$q","body":"m1"}
		1 basic.publish {"routing-key":"$q","body":"m2","priority":4}
		1 basic.publish {"routing-key":"$q","body":"m3","priority":5}
		1 basic.publish {"routing-key":"$q","body":"m4","priority":9}` + strings.Repeat("\n"+`1 basic.get {"queue":"$q"}`, 4),
	"the default delivery limit": `1 queue.declare {"queue":"$dead"}
		1 queue.declare {"queue":"$q","durable":true,"arguments":{"x-queue-type":"quorum","x-dead-letter-exchange":"","x-dead-letter-routing-key":"$dead"}}
		1 basic.publish {"routing-key":"$q","body":"m1"}
		1 basic.consume {"queue":"$q"}` + strings.Repeat("\n"+`1 basic.nack {"held":1,"requeue":true}`, 21),
	"a held message does not count for the length": `1 queue.declare {"queue":"$q","arguments":{"x-max-length":1}}
		1 basic.publish {"routing-key":"$q","body":"m1"}
		1 basic.get {"queue":"$q"}
		1 basic.publish {"routing-key":"$q","body":"m2"}
		1 basic.get {"queue":"$q","no-ack":true}
		1 basic.nack {"held":1,"requeue":true}
		1 basic.get {"queue":"$q"}`,
	"a closed connection counts in x-delivery-count": declareQuorum + `1 basic.publish {"routing-key":"$q","body":"m1"}
		1 basic.publish {"routing-key":"$q","body":"m2"}
		1 basic.consume {"queue":"$q"}
		1 reconnect
		1 basic.get {"queue":"$q"}`,
	"the highest priorities": `1 queue.declare {"queue":"$q","arguments":{"x-max-priority":255}}
		1 basic.publish {"routing-key":"$q","body":"m1","priority":254}
		1 basic.publish {"routing-key":"$q","body":"m2","priority":255}
		1 basic.get {"queue":"$q"}`,
	"the old locators": `1 queue.declare {"queue":"$a","arguments":{"x-queue-leader-locator":"random"}}
		1 queue.declare {"queue":"$b","arguments":{"x-queue-leader-locator":"least-leaders"}}
		1 queue.declare {"queue":"$c","arguments":{"x-queue-leader-locator":"min-masters"}}`,
	"each consumer of py-amqp has its prefetch": `1 reconnect {"product":"py-amqp"}
		1 basic.qos {"count":1}
		1 queue.declare {"queue":"$a"}
		1 queue.declare {"queue":"$b"}
		1 basic.consume {"queue":"$a"}
		1 basic.consume {"queue":"$b"}
		1 basic.publish {"routing-key":"$a","body":"m1"}
		1 basic.publish {"routing-key":"$b","body":"m2"}
		1 basic.publish {"routing-key":"$b","body":"m3"}`,
}

func testExamples(t *testing.T, p pair) {
	names := sorted(examples)
	each(len(names), func(i int) {
		if steps, err := parse(examples[names[i]]); err != nil {
			t.Errorf("%s: %v", names[i], err)
		} else if o := p.run(fixed(steps), true); o.kind != "" {
			t.Errorf("%s: %s\n%v", names[i], o.kind, o)
		}
	})
}
