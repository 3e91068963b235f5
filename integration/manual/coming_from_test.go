//go:build unix

package manual

import (
	"os"
	"strings"
)

// The pages for people who come from other systems.
func init() {
	for _, system := range []string{"ftl", "nats", "kafka"} {
		definitions[system+".yaml"] = "docs/start/from-" + system + ".md"
	}
	definitions["rabbitmq.yaml"] = "docs/rabbitmq/moving.md"
	directions["docs/start/from-ftl.md"] = map[string]direction{
		"perdure sub orders --subscriber biller --ack --count 1": {prints: "one pizza"},
		"perdure sub orders --durable europe --ack --count 1":    {prints: "2026-03-04"},
	}
	directions["docs/start/from-nats.md"] = map[string]direction{
		"perdure browse orders":                    {prints: "pizza"},
		"perdure store import orders stream.jsonl": {prints: "1 message"},
	}
	directions["docs/start/from-kafka.md"] = map[string]direction{
		kcat + toLines: {instead: "cat kcat.jsonl" + toLines, why: "there is no Kafka", before: (*reader).readTopic, after: (*reader).importTopic},

		"perdure store import orders topic.jsonl": {prints: "1 message"},
	}
	directions["docs/rabbitmq/moving.md"] = map[string]direction{
		"perdure amqp import definitions.json --dry-run": {before: (*reader).exportDefinitions, status: 3, prints: "virtual host legacy"},
		"perdure amqp import definitions.json": {
			instead: "perdure amqp import definitions.json --yes", why: "it asks", status: 3, prints: "10 queues",
		},
	}
}

// The two halves of the command that exports a topic.
const (
	kcat    = "kcat -C -b localhost:9092 -t orders -e -J"
	toLines = " | jq -c '{key, body: .payload, fields: {partition, offset}}' > topic.jsonl"
)

// readTopic writes a message, a tombstone and a message without a key, in the format that the help of kcat 1.7.1 gives for -J.
func (r *reader) readTopic() {
	const envelope = `{"topic":"orders","partition":0,"tstype":"create","ts":1795342503000,"broker":1,`
	r.write("kcat.jsonl", strings.Join([]string{
		envelope + `"offset":38,"key":"eve","payload":"calzone"}`,
		envelope + `"offset":39,"key":"eve","payload":null}`,
		envelope + `"offset":40,"key":null,"payload":"salad"}`,
	}, "\n"))
}

func (r *reader) importTopic() {
	shows("perdure store import orders topic.jsonl", "3 messages")(r)
	shows("perdure sub orders --durable billing --ack --count 3", "calzone")(r)
}

// exportDefinitions gives the reader a file that rabbitmqctl has written.
func (r *reader) exportDefinitions() {
	text, err := os.ReadFile(checkout + "/gateway/amqp/rabbit/testdata/rabbitmqctl.json")
	if err != nil {
		r.t.Fatal(err)
	}
	r.write("definitions.json", string(text))
}
